import { memoize } from '../../env/memoize.js'

/** A value in a template. Go's nil is undefined, an `int` is a bigint, and a `float64` is a number. */
export type TemplateValue =
  | string
  | boolean
  | bigint
  | number
  | undefined
  | TemplateByte
  | TemplateMap
  | TemplateStruct

/** One byte of a string, as the `index` function returns it. */
export interface TemplateByte {
  readonly kind: 'uint8'
  readonly value: bigint
}

export interface TemplateMap {
  readonly kind: 'map'
  readonly entries: Readonly<Record<string, string>>
}

export interface TemplateStruct {
  readonly kind: 'struct'
  /** The Go type name, such as `template.Platform`. A pointer type starts with `*`. */
  readonly type: string
  readonly fields: Readonly<Record<string, TemplateValue>>
}

/** Truth in Go templates: a value is true unless it is zero or empty. A struct is always true. */
export function isTrue(value: TemplateValue): boolean {
  if (typeof value !== 'object') return Boolean(value)
  if (value.kind === 'uint8') return value.value !== 0n
  return value.kind === 'struct' || sortedEntries(value).length > 0
}

export function toInteger(value: TemplateValue): bigint | undefined {
  if (typeof value === 'bigint') return value
  return typeof value === 'object' && value.kind === 'uint8' ? value.value : undefined
}

/** Returns the Go type name of a value, for error messages. */
export function typeName(value: TemplateValue): string {
  switch (typeof value) {
    case 'string':
      return 'string'
    case 'boolean':
      return 'bool'
    case 'bigint':
      return 'int'
    case 'number':
      return 'float64'
    case 'object':
      if (value.kind === 'map') return 'map[string]string'
      return value.kind === 'struct' ? value.type : 'uint8'
    default:
      return '<nil>'
  }
}

/** Sorts a map's entries by key, the order in which Go templates iterate over it. */
export const sortedEntries = memoize(({ entries }: TemplateMap): readonly (readonly [string, string])[] =>
  Object.entries(entries).sort(([a], [b]) => Buffer.compare(Buffer.from(a), Buffer.from(b))),
)

/**
 * Estimates the length of a value's printed text, in order to charge `Steps` for it.
 * @param padding extra characters for each scalar in the value, such as the width in `%20v`.
 */
export function estimateLength(value: TemplateValue, padding = 0): number {
  if (typeof value === 'string') return value.length + 1 + padding
  // A float counts for more than its length, because formatting it takes exact arithmetic with hundreds of digits.
  if (typeof value === 'number') return 20 * (10 + padding)
  if (typeof value !== 'object' || value.kind === 'uint8') return 5 + padding
  const parts = value.kind === 'map' ? sortedEntries(value).flat() : Object.values(value.fields)
  return parts.reduce<number>((sum, part) => sum + 5 + estimateLength(part, padding), 0)
}
