import type { Value } from '../../compose/tree.js'

const integer = /^([-+]?)(0x[\da-f]+|0o?[0-7]+|0b[01]+|0|[1-9]\d*)$/i
const float = /^[-+]?(\.\d+|\d+(\.\d*)?)(e[-+]?\d+)?$/i
const date = /^\d{4}-(0?[1-9]|1[0-2])-\d\d?(T\d\d?:\d\d?:[\d.]+(Z|[-+]\d\d:\d\d)| +\d\d?:\d\d?:[\d.]+)?$/i

/**
 * Reads a YAML scalar without quotes as Compose does: `0440` is octal, and `1_000` is a number. A number becomes a string
 * if JavaScript would print other digits than Go, so `1234567890123456789` stays exact.
 * @returns undefined for what Compose garbles: a date, an integer beyond 64 bits, `.inf` and `.nan`.
 * Behaviour: go-yaml, resolve.
 */
export function readPlainScalar(text: string): Value | undefined {
  if (/^(~|null|Null|NULL|)$/.test(text)) return null
  if (/^(true|True|TRUE|false|False|FALSE)$/.test(text)) return text.toLowerCase() === 'true'
  if (date.test(text) || /^[-+]?\.(inf|nan)$/i.test(text)) return undefined
  if (/^-0(\.0*)?$/.test(text)) return '-0'
  const digits = text.startsWith('_') ? text : text.replaceAll('_', '')
  const [, sign, magnitude] = integer.exec(digits) ?? []
  if (magnitude !== undefined) {
    const value = BigInt(magnitude.replace(/^0(?=\d)/, '0o')) * (sign === '-' ? -1n : 1n)
    if (Number.isSafeInteger(Number(value))) return Number(value)
    if (value >= -(2n ** 63n) && value < 2n ** 64n) return String(value)
    return float.test(digits) ? undefined : text
  }
  const value = Number(digits)
  if (!float.test(digits) || !Number.isFinite(value)) return text
  const isShort = value === 0 || (Math.abs(value) >= 1e-4 && Math.abs(value) < 1e6)
  return isShort ? value : value.toExponential().replace(/(?<=e[-+])\d$/, '0$&')
}
