import assert from 'node:assert/strict'
import { test } from 'node:test'
import schema from '../../../src/compose/compose-spec.json' with { type: 'json' }
import { verdicts } from '../../../src/compose/stack/keys.js'

interface Schema {
  readonly $ref?: string
  readonly oneOf?: readonly Schema[]
  readonly items?: Schema
  readonly properties?: Readonly<Record<string, Schema>>
  readonly patternProperties?: Readonly<Record<string, Schema>>
  readonly definitions?: Readonly<Record<string, Schema>>
}

const untyped: unknown = schema
const root = untyped as Schema

/** `services.*.ports.*.target`. */
function keysIn(
  { $ref, oneOf = [], items, properties = {}, patternProperties = {} }: Schema,
  prefix: string,
): string[] {
  const referred = root.definitions?.[$ref?.split('/').at(-1) ?? '']
  const members = Object.entries(patternProperties).flatMap(([pattern, one]) =>
    pattern === '^x-' ? [] : [one],
  )
  return [
    ...[...oneOf, ...(referred ? [referred] : [])].flatMap((one) => keysIn(one, prefix)),
    ...[...members, ...(items ? [items] : [])].flatMap((one) => keysIn(one, `${prefix}*.`)),
    ...Object.entries(properties).flatMap(([key, one]) => [prefix + key, ...keysIn(one, `${prefix}${key}.`)]),
  ]
}

test('every key of the schema has a verdict, and every verdict a key', () => {
  // These verdicts hold for all keys below theirs.
  const wholes = Object.entries(verdicts).flatMap(([key, { kind }]) =>
    kind !== 'honoured' || key === 'services.*.build' ? [`${key}.`] : [],
  )
  const keys = keysIn(root, '').filter((key) => !wholes.some((whole) => key.startsWith(whole)))
  assert.deepEqual(Object.keys(verdicts).sort(), [...new Set(keys)].sort())
})
