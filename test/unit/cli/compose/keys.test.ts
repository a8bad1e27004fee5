import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { isDeepStrictEqual } from 'node:util'
import { loadFiles } from '../../../../src/cli/compose/load.js'
import { ProjectReader } from '../../../../src/cli/compose/reader.js'
import { VariableUses } from '../../../../src/compose/variable-uses.js'
import { composeFile } from '../../../../src/compose/keys/index.js'
import type { KeySchema } from '../../../../src/compose/keys/key.js'
import { toStack } from '../../../../src/compose/stack/stack.js'
import { asMapping, isList, type Path, type Value } from '../../../../src/compose/tree.js'
import { projectOfFiles, projectOfText } from './stack-of.js'
import { listRows, listVerdicts } from './table.js'

test('every key has a verdict and a sentence', () => {
  const keys = listRows(({ verdict }) => verdict?.kind !== 'harmless').filter(
    ([pattern, { documented }]) => pattern.at(-1) !== '*' && documented !== null,
  )
  assert.ok(keys.length > 300, `only ${keys.length} keys`)
  const incomplete = keys.filter(
    ([, { verdict, description = '' }]) => !verdict || !description.endsWith('.'),
  )
  assert.deepEqual(
    incomplete.map(([pattern]) => pattern.join('.')),
    [],
  )
})

/** Returns the smallest valid value of `key` that has `value` at `pattern`. */
function wrap(key: KeySchema, [name, ...rest]: Path, value: Value): Value {
  if (name === undefined) return value
  if (key.items) return [wrap(key.items, rest, value)]
  if (key.additionalProperties) return { a: wrap(key.additionalProperties, rest, value) }
  const entries = Object.entries(key.properties ?? {}).flatMap(([other, inner]): [string, Value][] => {
    if (other === name) return [[name, wrap(inner, rest, value)]]
    if (inner.presence === undefined || inner.presence === 'filled') return []
    return [[other, inner.items ? [] : (inner.enum?.[0] ?? '1')]]
  })
  return Object.fromEntries(entries)
}

/** Loads a file that has `value` at `pattern`, and returns the loaded value. */
function loadAt(pattern: Path, value: Value): Value | undefined {
  const text = JSON.stringify(wrap(composeFile, pattern, value))
  const { tree } = loadFiles(['/app/compose.yaml'], {
    reader: new ProjectReader(() => Buffer.from(text)),
    find: () => undefined,
    spoiled: new Map(),
    outline: undefined,
    directory: '/app',
    including: [],
    cutCommands: new Map(),
    uses: new VariableUses(),
    warn: assert.fail,
  })
  return pattern.reduce<Value | undefined>(
    (parent = null, name) => (isList(parent) ? parent[0] : asMapping(parent)[name === '*' ? 'a' : name]),
    tree,
  )
}

test('every number and boolean can come from a variable', () => {
  const samples = { boolean: [true, false], integer: [7], number: [7] }
  const cases = listRows().flatMap(([pattern, key]) =>
    Object.entries(samples)
      .filter(([type]) => [key, ...(key.short ?? [])].some((form) => form.type === type))
      .flatMap(([, values]) => values.map((value) => ({ pattern, value }))),
  )
  assert.ok(cases.length > 150, `only ${cases.length} cases`)
  for (const { pattern, value } of cases) {
    const written = loadAt(pattern, value)
    assert.notEqual(written, undefined, pattern.join('.'))
    assert.deepEqual(loadAt(pattern, `\${V:-${value}}`), written, pattern.join('.'))
  }
})

test('an included file may take a secret from a variable', () => {
  const { model } = projectOfFiles({
    '/app/compose.yaml': 'include: [db/compose.yaml]',
    '/app/db/compose.yaml': 'services: {db: {image: db, secrets: [key]}}\nsecrets: {key: {environment: KEY}}',
    '/app/db/.env': 'KEY=k',
  })
  assert.equal(model.secrets['key']?.content, 'k')
})

/** Keys that take effect before `toStack`, or after it. Their own tests cover them. */
const elsewhere =
  /^(name|include)|\.(build|pull_policy|env_file|extends|label_file|profiles|create_host_path)\b|^(configs|secrets)\.\*\.environment$/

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
  const honoured = listVerdicts().flatMap(([key, { kind }]) =>
    kind === 'honoured' && !elsewhere.test(key) ? key : [],
  )
  assert.deepEqual(
    honoured.filter((key) => !isNeeded(key)),
    [],
  )
})
