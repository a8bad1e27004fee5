// Interpolated or quoted values in a Compose file are always strings. These functions convert them to the type that the
// field expects.
import { formatDuration, parseUserDuration } from '../model/text/duration.js'
import { parseBytes } from '../model/text/units.js'
import { asText, type Value } from './tree.js'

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
  const number = Number(value.replaceAll('_', ''))
  if (!/^[-+\d._e]+$/i.test(value) || Number.isNaN(number))
    throw new Error(`invalid number ${JSON.stringify(value)}`)
  return number
}

/** @throws {Error} for a fraction, and for a string that is not a decimal integer. */
export function toInteger(value: Value): Value {
  const text = asText(value)
  if (text === undefined) return value
  if (!/^[-+]?\d+$/.test(text))
    throw new Error(`invalid number ${JSON.stringify(value)}: write a whole number`)
  return Number(text)
}

export function toText(value: Value): Value {
  return typeof value === 'number' || typeof value === 'boolean' ? String(value) : value
}

/**
 * Converts a size such as `50M`, `1.5gb` or `1024` to bytes. The result is a string, as in Compose's output.
 * @throws {Error} for an invalid size.
 */
export function toBytes(value: Value): Value {
  if (typeof value !== 'string') return toText(toInteger(value))
  const bytes = parseBytes(value)
  if (bytes === undefined || (bytes < 0 && String(bytes) !== value))
    throw new Error(`invalid size ${JSON.stringify(value)}: write it as 512m or 2g`)
  return String(bytes)
}

/** Normalizes a duration: `90s` becomes `1m30s`, and `1d` becomes `24h0m0s`. @throws {Error} for an invalid duration. */
export function toDuration(value: Value): Value {
  return typeof value === 'string' ? formatDuration(parseUserDuration(value)) : value
}

/** Converts a file mode to an octal string such as `0440`. @throws {Error} for an invalid mode. */
export function toFileMode(value: Value): Value {
  const digits = typeof value === 'number' ? value.toString(8) : (asText(value) ?? '')
  if (!/^\+?[0-7]+$/.test(digits)) throw new Error(`invalid mode ${JSON.stringify(value)}: write it as 0440`)
  return `0${Number.parseInt(digits, 8).toString(8)}`
}
