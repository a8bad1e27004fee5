import type { TSchema } from 'typebox'
import { memoize } from '../../env/memoize.js'
import type { SchemaNode, Spec } from './schema.js'

/**
 * Normalizes a spec to the form that Docker returns after storing it. Fields follow the order of the Go struct, zero
 * values are omitted or kept according to `presence`, and map keys are sorted. Unknown fields are dropped. Equivalent
 * specs produce equal results.
 */
export function canonicalize<S extends TSchema>(schema: S, value: Spec<S>): Spec<S> {
  return compileWriter(schema)(value) as Spec<S>
}

type Writer = (value: unknown) => unknown

/** Compiles a schema into a function that normalizes values. Cached, because compiling is slower than normalizing. */
const compileWriter = memoize((schema: SchemaNode): Writer => {
  if (schema.properties !== undefined) return compileStructWriter(schema.properties)
  if (schema.type === 'array') {
    const writeItem = compileWriter(schema.items ?? {})
    return (value) => ((value ?? []) as readonly unknown[]).map(writeItem)
  }
  if (schema.type === 'object')
    return (value) => sortByKey((value ?? {}) as Readonly<Record<string, unknown>>)
  const zero = zeros[schema.type ?? '']
  return (value) => value ?? zero
})

/** Sorts a map by key. Returns an already sorted map (such as a stored one) as is, because copying is slow. */
function sortByKey(map: Readonly<Record<string, unknown>>): object {
  const names = Object.keys(map)
  const isSorted = names.every((name, index) => index === 0 || (names[index - 1] ?? '') < name)
  if (isSorted) return map
  return Object.fromEntries(names.sort().map((name) => [name, map[name]]))
}

function compileStructWriter(properties: Readonly<Record<string, SchemaNode>>): Writer {
  const fields = Object.entries(properties).map(([name, schema]) => ({
    name,
    write: compileWriter(schema),
    isAlways: schema.presence === 'always',
    keepsZero: schema.presence !== undefined || schema.properties !== undefined,
  }))
  return (value) => {
    const given = (value ?? {}) as Readonly<Record<string, unknown>>
    // Most fields are absent, and searching a short list of keys is faster in V8 than looking up a missing property.
    const names = Object.keys(given)
    const out: Record<string, unknown> = {}
    for (const { name, write, isAlways, keepsZero } of fields) {
      const field = names.includes(name) ? (given[name] ?? undefined) : undefined
      if (field === undefined && !isAlways) continue
      const written = write(field)
      if (keepsZero || !isZero(written)) out[name] = written
    }
    return out
  }
}

const zeros: Readonly<Record<string, unknown>> = { string: '', integer: 0, number: 0, boolean: false }

function isZero(value: unknown): boolean {
  if (typeof value === 'object' && value !== null) return Object.keys(value).length === 0
  return value === undefined || value === '' || value === 0 || value === false
}
