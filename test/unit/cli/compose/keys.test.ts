import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import schema from '../../../../src/compose/compose-spec.json' with { type: 'json' }
import { verdicts } from '../../../../src/compose/stack/keys.js'
import { toStack } from '../../../../src/compose/stack/stack.js'
import { projectOfText } from './stack-of.js'

interface Schema {
  readonly $ref?: string
  readonly oneOf?: readonly Schema[]
  readonly items?: Schema
  readonly properties?: Readonly<Record<string, Schema>>
  readonly patternProperties?: Readonly<Record<string, Schema>>
  readonly $defs?: Readonly<Record<string, Schema>>
}

const untyped: unknown = schema
const root = untyped as Schema

/** Lists the keys of a schema as patterns, such as `services.*.ports.*.target`. */
function keysIn(
  { $ref, oneOf = [], items, properties = {}, patternProperties = {} }: Schema,
  prefix: string,
): string[] {
  const referred = root.$defs?.[$ref?.split('/').at(-1) ?? '']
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
  // These verdicts also apply to all nested keys.
  const wholes = Object.entries(verdicts).flatMap(([key, { kind }]) =>
    kind !== 'honoured' || key === 'services.*.build' ? [`${key}.`] : [],
  )
  const keys = keysIn(root, '').filter((key) => !wholes.some((whole) => key.startsWith(whole)))
  assert.deepEqual(Object.keys(verdicts).sort(), [...new Set(keys)].sort())
})

/** Keys that take effect before `toStack`, or after it. Their own tests cover them. */
const elsewhere =
  /^(name|include)|\.(build|pull_policy|env_file|extends|label_file|profiles|external\.name|create_host_path)\b|^(configs|secrets)\.\*\.environment$/

/** A copy of `value` without the keys that match the pattern. */
function without(value: unknown, [first, ...rest]: readonly string[]): unknown {
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map((item) => without(item, rest))
  const entries = Object.entries(value).flatMap(([key, inner]: [string, unknown]) => {
    if (first !== '*' && first !== key) return [[key, inner]]
    return rest.length === 0 ? [] : [[key, without(inner, rest)]]
  })
  return Object.fromEntries(entries)
}

test('every honoured key changes the stack', () => {
  const project = projectOfText(readFileSync('test/unit/cli/compose/honoured.yaml', 'utf8'))
  const stackOf = (model: unknown) =>
    toStack({ ...project, model: model as typeof project.model }, () => Buffer.from('a'))
  const whole = stackOf(project.model)
  const isNeeded = (key: string) => {
    try {
      return !isDeepStrictEqual(stackOf(without(project.model, key.split('.'))), whole)
    } catch {
      // The project is invalid without this key, so the key has an effect.
      return true
    }
  }
  const honoured = Object.keys(verdicts).filter(
    (key) => verdicts[key]?.kind === 'honoured' && !elsewhere.test(key),
  )
  assert.deepEqual(
    honoured.filter((key) => !isNeeded(key)),
    [],
  )
})
