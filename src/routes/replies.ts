import { mapValues } from '../env/own.js'
import type { Structure } from '../model/validation/structure.js'
import { operations } from './schema/index.js'

interface Schema extends Structure {
  readonly additionalProperties?: Schema | boolean
  readonly patternProperties?: Readonly<Record<string, Schema>>
}

/**
 * The structure of each route's response, or of one line of a stream. `call` checks responses against it. The bundler
 * computes this value at build time, so that no client has to load the routes' schemas.
 */
export const replies: Readonly<Record<string, Structure>> = Object.fromEntries(
  operations.flatMap(({ route, responses }) => {
    const [response] = Object.values<string | { readonly schema: object; readonly itemSchema?: object }>(
      responses,
    )
    return typeof response === 'object' ? [[route, getStructure(response.itemSchema ?? response.schema)]] : []
  }),
)

function getStructure(schema: Schema): Structure {
  const { type, nullable, required, properties, additionalProperties, patternProperties = {} } = schema
  const items = schema.items ?? Object.values(patternProperties)[0] ?? additionalProperties
  return {
    type,
    nullable,
    required,
    properties: properties && mapValues(properties, getStructure),
    items: typeof items === 'object' ? getStructure(items) : undefined,
  }
}
