import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { testApp } from '../routes/fake-backend.js'
import { allFeatures } from '../../lib/features.js'

interface Schema {
  readonly $ref?: string
  readonly description?: string
  readonly allOf?: readonly Schema[]
  readonly items?: Schema
  readonly additionalProperties?: Schema | boolean
  readonly properties?: Readonly<Record<string, Schema>>
}

interface Operation {
  readonly operationId: string
  readonly description?: string
  readonly parameters?: readonly { readonly name: string; readonly description?: string }[]
  readonly 'x-codeSamples'?: readonly object[]
}

interface Document {
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>
  readonly components: { readonly schemas: Readonly<Record<string, Schema>> }
}

async function readDocument(): Promise<Document> {
  const { app } = testApp(undefined, allFeatures)
  const response = await app.inject('/openapi.json')
  await app.close()
  return response.json<Document>()
}

/** Returns the fields that a schema declares inline, with their paths. It does not follow references. */
function fieldsOf(schema: Schema, path: string): readonly (readonly [path: string, field: Schema])[] {
  const { properties = {}, items, additionalProperties } = schema
  const fields = Object.entries(properties).map(([name, field]) => [`${path}.${name}`, field] as const)
  const elements = [items, additionalProperties].filter((element) => typeof element === 'object')
  return [
    ...fields.flatMap(([below, field]) => [[below, field] as const, ...fieldsOf(field, below)]),
    ...elements.flatMap((element) => fieldsOf(element, `${path}[]`)),
  ]
}

/** A reference needs no description, because readers see its target's. `allOf` wraps a nullable reference. */
const isReference = ({ $ref, allOf }: Schema) => $ref !== undefined || allOf !== undefined

describe('the OpenAPI document', async () => {
  const { paths, components } = await readDocument()
  const operations = Object.values(paths).flatMap((methods) => Object.values(methods))
  const schemas = Object.entries(components.schemas)
  const fields = schemas.flatMap(([name, schema]) => fieldsOf(schema, name))

  test('describes every schema and its fields', () => {
    const undescribed = [...schemas, ...fields].filter(
      ([, schema]) => !schema.description && !isReference(schema),
    )
    assert.deepEqual(
      undescribed.map(([path]) => path),
      [],
    )
  })

  test('describes every operation and its parameters', () => {
    const described = operations.flatMap(({ operationId, description, parameters = [] }) => [
      { path: operationId, description },
      ...parameters.map((parameter) => ({ ...parameter, path: `${operationId}.${parameter.name}` })),
    ])
    assert.deepEqual(
      described.filter(({ description }) => !description).map(({ path }) => path),
      [],
    )
  })

  test('has no keywords next to a reference, because generators ignore them', () => {
    const withMore = fields.filter(([, schema]) => '$ref' in schema && Object.keys(schema).length > 1)
    assert.deepEqual(withMore, [])
  })

  test('has an example of every operation', () => {
    const without = operations.filter((operation) => (operation['x-codeSamples'] ?? []).length === 0)
    assert.deepEqual(
      without.map(({ operationId }) => operationId),
      [],
    )
  })
})
