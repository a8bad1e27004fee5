import { formatDuration, parseDuration } from '../../model/duration.js'
import { parseBytes } from '../../model/units.js'
import type { Value } from './tree.js'

/** Variables and quotes make text of everything: these give a value the type that its key has. */

/** @throws {Error} for what is neither true nor false. */
export function toBoolean(value: Value): Value {
  if (typeof value !== 'string') return value
  const text = value.toLowerCase()
  if (['true', 'yes', 'y', 'on'].includes(text)) return true
  if (['false', 'no', 'n', 'off'].includes(text)) return false
  throw new Error(`invalid boolean ${JSON.stringify(value)}`)
}

/** @throws {Error} for text that is no number. */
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
 * `50M`, `1.5gb` and `1024` become bytes, as text: Compose writes them so.
 * @throws {Error} for what is no size.
 */
export function toBytes(value: Value): Value {
  if (typeof value !== 'string') return toText(value)
  const bytes = parseBytes(value)
  if (bytes === undefined) throw new Error(`invalid size ${JSON.stringify(value)}: write it as 512m or 2g`)
  return String(bytes)
}

/**
 * `90s` becomes `1m30s`.
 * @throws {Error} for what is no duration.
 */
export function toDuration(value: Value): Value {
  return typeof value === 'string' ? formatDuration(parseDuration(value)) : value
}

/** `0440`, or the number that it is, as octal text. */
export function toFileMode(value: Value): Value {
  return typeof value === 'number' ? `0${value.toString(8)}` : value
}
