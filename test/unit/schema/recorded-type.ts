// Reads the types that `describe.ts` has recorded, invents values of them, and checks values against them.
import assert from 'node:assert/strict'
import type { Dice } from '../../lib/fakes/dice.js'

/** The primitives that a value may be, and its parts by the suffix of their path, such as `.id`, `[]` or `(hello)`. */
export interface RecordedType {
  primitives: readonly string[]
  parts: [suffix: string, RecordedType][]
}

/** Returns each type by its path, such as `.log.tables.tasks`. */
export function parseSchema(text: string): ReadonlyMap<string, RecordedType> {
  const root: RecordedType = { primitives: [], parts: [] }
  const byPath = new Map<string, RecordedType>()
  for (const [, path = '', value = ''] of text.matchAll(/^(\..*?): (.*)$/gm)) {
    const suffixes = path.match(/\.[^.?[(]+|\?|\[\d?\]|\(.*?\)/g) ?? []
    let type = root
    for (const [at, suffix] of suffixes.entries()) {
      let part = type.parts.at(-1)
      // Variants without a name share their path. Their fields are sorted, so the next one starts over.
      const lastField = part?.[1].parts.at(-1)?.[0] ?? ''
      if (part?.[0] !== suffix || (suffix === '()' && (suffixes[at + 1] ?? '') < lastField))
        type.parts.push((part = [suffix, { primitives: [], parts: [] }]))
      type = part[1]
      const prefix = suffixes.slice(0, at + 1).join('')
      if (!byPath.has(prefix)) byPath.set(prefix, type)
    }
    if (value.startsWith('as ')) Object.assign(type, byPath.get(value.slice(3)) ?? assert.fail(value))
    else type.primitives = value.split(' | ')
  }
  return byPath
}

const isVariant = ([suffix]: RecordedType['parts'][number]) => suffix === '?' || suffix.startsWith('(')
const isOptional = ({ primitives, parts }: RecordedType) =>
  primitives.includes('undefined') || parts[0]?.[0] === '?'

/** Invents a value. @param density the chance of each optional field. */
export function invent(type: RecordedType, dice: Dice, density: number): unknown {
  if (isOptional(type) && !dice.chance(density)) return undefined
  const { primitives, parts } = type
  const choices = [...primitives.filter((name) => name !== 'undefined'), ...parts.filter(isVariant)]
  if (choices.length > 0) {
    const choice = dice.pick(choices)
    return typeof choice === 'string' ? inventPrimitive(choice, dice) : invent(choice[1], dice, density)
  }
  const values = parts.map(([suffix, part]) => [suffix.slice(1), invent(part, dice, density)] as const)
  if (parts[0]?.[0] === '[]') return values.map(([, value]) => value)
  return Object.fromEntries(values.filter(([, value]) => value !== undefined))
}

function inventPrimitive(name: string, dice: Dice): unknown {
  if (name === 'string' || name === 'bytes') return `text-${dice.below(1e6)}`
  if (name === 'bigint') return 1n
  if (name === 'number') return dice.below(1e6)
  return name === 'object' ? {} : JSON.parse(name)
}

/** Lists the places where a value does not have the type. */
export function listMisfits(type: RecordedType, value: unknown, path: string): readonly string[] {
  if (value === undefined) return isOptional(type) ? [] : [`${path} is required`]
  const { primitives, parts } = type
  const isObject = typeof value === 'object' && value !== null
  const names = isObject
    ? ['object', '{}']
    : [typeof value, typeof value === 'bigint' ? '' : JSON.stringify(value)]
  if (names.some((name) => primitives.includes(name))) return []
  if (!isObject || parts.length === 0) return [`${path} cannot be ${describe(value)}`]

  const variants = parts.filter(isVariant).map(([, variant]) => listMisfits(variant, value, path))
  const [closest] = variants.toSorted((a, b) => a.length - b.length)
  if (closest !== undefined) return closest
  const fields = new Map(parts)
  const element = fields.get(Array.isArray(value) ? '[]' : '.*')
  if (element !== undefined)
    return Object.values(value).flatMap((item) => listMisfits(element, item, `${path}[]`))
  if (Array.isArray(value) || fields.has('[]')) return [`${path} cannot be ${describe(value)}`]
  const values = new Map(Object.entries(value).map(([name, field]) => [`.${name}`, field]))
  return [
    ...[...values.keys()].filter((name) => !fields.has(name)).map((name) => `${path}${name} is unknown`),
    ...parts.flatMap(([name, field]) => listMisfits(field, values.get(name), `${path}${name}`)),
  ]
}

function describe(value: unknown): string {
  if (Array.isArray(value)) return 'a list'
  const isInvented = typeof value !== 'string' || value.startsWith('text-')
  return isInvented ? `any ${typeof value}` : `"${value}"`
}
