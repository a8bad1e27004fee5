import { formatDuration, parseDuration } from '../../model/duration.js'
import { parseBytes } from '../../model/units.js'
import type { Value } from './tree.js'

/**
 * Interpolated or quoted values in a Compose file are always strings. These functions convert them to the type that the
 * field expects.
 */

/** @throws {Error} for a string that is not a boolean. */
export function toBoolean(value: Value): Value {
  if (typeof value !== 'string') return value
  const text = value.toLowerCase()
  if (['true', 'yes', 'y', 'on'].includes(text)) return true
  if (['false', 'no', 'n', 'off'].includes(text)) return false
  throw new Error(`invalid boolean ${JSON.stringify(value)}`)
}

/** @throws {Error} for a string that is not a number. */
export function toNumber(value: Value): Value {
  if (typeof value !== 'string') return value
  const number = Number(value)
  if (value.trim() === '' || Number.isNaN(number)) throw new Error(`invalid number ${JSON.stringify(value)}`)
  return number
}

export function toText(value: Value): Value {
  return typeof value === 'number' || typeof value === 'boolean' ? String(value) : value
}

/**
 * Converts a size such as `50M`, `1.5gb` or `1024` to bytes. The result is a string, as in Compose's output.
 * @throws {Error} for an invalid size.
 */
export function toBytes(value: Value): Value {
  if (typeof value !== 'string') return toText(value)
  const bytes = parseBytes(value)
  if (bytes === undefined) throw new Error(`invalid size ${JSON.stringify(value)}: write it as 512m or 2g`)
  return String(bytes)
}

/** Normalizes a duration: `90s` becomes `1m30s`. @throws {Error} for an invalid duration. */
export function toDuration(value: Value): Value {
  return typeof value === 'string' ? formatDuration(parseDuration(value)) : value
}

/** Converts a numeric file mode to an octal string such as `0440`. */
export function toFileMode(value: Value): Value {
  return typeof value === 'number' ? `0${value.toString(8)}` : value
}
