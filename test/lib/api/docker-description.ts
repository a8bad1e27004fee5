import { readFileSync } from 'node:fs'
import { parse } from 'yaml'
import { ApiDescription, strictly, type Operation, type Schema } from './api-description.js'
import { currentDockerDescription } from '../engines/current-docker.js'

/** Docker's own description of its API, which is a Swagger 2.0 document. */
interface DockerDocument {
  readonly produces: readonly string[]
  readonly paths: Readonly<Record<string, Readonly<Record<string, DockerOperation>>>>
  readonly definitions: Readonly<Record<string, Schema>>
}

interface DockerOperation {
  readonly operationId: string
  readonly produces?: readonly string[]
  readonly responses: Readonly<Record<string, { readonly schema?: Schema }>>
}

export function readDockerDescription(): ApiDescription {
  const document = parse(readFileSync(currentDockerDescription(), 'utf8'), strictly) as DockerDocument
  const operations = Object.entries(document.paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(
      ([method, { operationId, produces = document.produces, responses }]): Operation => {
        const expected = Object.entries(responses).map(([status, { schema }]) => {
          // Errors are JSON, whatever the operation produces.
          const mediaTypes =
            schema === undefined ? [] : Number(status) < 400 ? produces : ['application/json']
          return [status, { mediaTypes, schema: schema ?? {} }] as const
        })
        return {
          id: operationId,
          method: method.toUpperCase(),
          path,
          responses: Object.fromEntries(expected),
        }
      },
    ),
  )
  const structs = Object.entries(document.definitions).map(
    ([name, schema]) => [`#/definitions/${name}`, whole(schema, document.definitions)] as const,
  )
  return new ApiDescription(operations, Object.fromEntries(structs))
}

/** Flattens `allOf` into one schema, because with strict validation each part would reject the other's fields. */
function whole(schema: Schema, definitions: DockerDocument['definitions']): Schema {
  if (schema.allOf === undefined) return schema
  const parts = (schema.allOf as readonly Schema[]).map((part) =>
    typeof part.$ref === 'string' ? definitions[part.$ref.replace('#/definitions/', '')] : part,
  )
  const properties = parts.map((part) => {
    const [, notNull = part] = (part?.anyOf ?? []) as readonly Schema[]
    return notNull?.properties
  })
  return {
    type: 'object',
    properties: Object.assign({}, ...properties) as object,
    additionalProperties: false,
  }
}
