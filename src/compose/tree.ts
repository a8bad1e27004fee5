// Types and helpers for the content of a Compose file as an untyped tree, before it becomes a `ComposeModel`.
import { groupBy } from '../env/group-by.js'
import { ownValue } from '../env/own.js'

/** The content of a YAML file, after aliases and merge keys are resolved. */
export type Value = string | number | boolean | null | readonly Value[] | Mapping

export interface Mapping {
  readonly [key: string]: Value
}

/** The location of a value in the tree, such as `['services', 'web', 'ports', '0']`. */
export type Path = readonly string[]

export function isMapping(value: Value | undefined): value is Mapping {
  return typeof value === 'object' && value !== null && !Array.isArray(value)
}

export function isList(value: Value | undefined): value is readonly Value[] {
  return Array.isArray(value)
}

/** Returns the mapping at `key`, or an empty mapping if there is none. */
export function getMappingAt(mapping: Mapping, key: string): Mapping {
  return asMapping(ownValue(mapping, key) ?? null)
}

export function getValueAt(tree: Value | undefined, [key, ...rest]: Path): Value | undefined {
  if (key === undefined) return tree
  return isMapping(tree) ? getValueAt(ownValue(tree, key), rest) : undefined
}

/** Looks up a rule by a value's path. In a pattern such as `services.*.ports`, `*` matches any single key. */
export class PathRules<T> {
  readonly #rules: readonly (readonly [pattern: readonly string[], rule: T])[]

  constructor(rules: Readonly<Record<string, T>>) {
    this.#rules = Object.entries(rules).map(([pattern, rule]) => [pattern.split('.'), rule])
  }

  at(path: Path): T | undefined {
    for (const [pattern, rule] of this.#rules) {
      if (pattern.length !== path.length) continue
      if (pattern.every((key, index) => key === '*' || key === path[index])) return rule
    }
    return undefined
  }
}

export type Rewrite = (value: Value, path: Path) => Value

/** Returns a rule that applies `change` to mappings, and leaves other values unchanged. */
export function forMappings(change: (mapping: Mapping) => Value): Rewrite {
  return (value) => (isMapping(value) ? change(value) : value)
}

/** Returns `tree` without the value at the given path. */
export const without = (tree: Mapping, path: Path): Mapping => withoutAll(tree, [path])

/** Returns `tree` without the values at the given paths. It copies each mapping at most once. */
export function withoutAll(tree: Mapping, paths: readonly Path[]): Mapping {
  const pathsByKey = groupBy(paths, ([key]) => key)
  const entries = Object.entries(tree).flatMap(([key, value]) => {
    const inner = pathsByKey.get(key)?.map((path) => path.slice(1))
    if (inner?.some(({ length }) => length === 0)) return []
    return [[key, inner !== undefined && isMapping(value) ? withoutAll(value, inner) : value] as const]
  })
  return Object.fromEntries(entries)
}

/** Returns a scalar as a string, and undefined for mappings, lists and null. */
export function asText(value: Value | undefined): string | undefined {
  return value === undefined || value === null || typeof value === 'object' ? undefined : String(value)
}

/** Returns the scalars of a list as strings. A single scalar counts as a list of one. */
export function asTexts(value: Value | undefined): readonly string[] {
  const items = isList(value) ? value : [value]
  return items.map(asText).filter((text) => text !== undefined)
}

export function asMapping(value: Value): Mapping {
  return isMapping(value) ? value : {}
}
