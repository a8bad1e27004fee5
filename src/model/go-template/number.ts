import { goQuote } from './quote.js'

/** Numbers in templates. Behaviour: go text/template/parse/node.go (newNumber), exec.go (idealConstant). */

const integer =
  /^([+-]?)(0[xX](?:_?[\da-fA-F])+|0[bB](?:_?[01])+|0[oO](?:_?[0-7])+|0(?:_?[0-7])*|[1-9](?:_?\d)*)$/
const hexFloat = /^([+-]?)0[xX]([\da-fA-F]*)\.?([\da-fA-F]*)[pP]([+-]?\d+)$/
const integerLimit = 2n ** 64n
/** Limits the length of a literal, because parsing a bigint takes quadratic time. */
const maxDigits = 1000

/** Parses a number literal: Go's `int` becomes a bigint, `float64` a number. @throws {Error} with Go's message. */
export function readNumber(text: string): bigint | number {
  if (text.endsWith('i')) throw new Error('complex numbers are not supported')
  if (text.length > maxDigits) throw new Error(`a number has more than ${maxDigits} digits`)
  const whole = readInteger(text)
  const looksWhole = !/[.eEpP]/.test(text) || /^0[xX][^pP]*$/.test(text)
  if (whole !== undefined) return looksWhole ? whole : Number(whole)
  const value = readFloat(text)
  if (!Number.isFinite(value)) throw new Error(`illegal number syntax: ${goQuote(text)}`)
  if (!/[.eEpP]/.test(text)) throw new Error(`integer overflow: ${goQuote(text)}`)
  return value
}

function readInteger(text: string): bigint | undefined {
  const [, sign, digits] = integer.exec(text) ?? []
  if (digits === undefined) return undefined
  const plain = digits.replaceAll('_', '').replace(/^0(?=\d)/, '0o')
  const value = sign === '-' ? -BigInt(plain) : BigInt(plain)
  return value >= -integerLimit / 2n && value < integerLimit ? value : undefined
}

function readFloat(text: string): number {
  if (/_(?!\d)|(?<!\d)_/.test(text)) return NaN
  const plain = text.replaceAll('_', '')
  const [, sign, whole = '', fraction = '', exponent] = hexFloat.exec(plain) ?? []
  if (exponent === undefined) return /^[+-]?0[xX]/.test(plain) ? NaN : Number(plain)
  const value = parseInt(whole + fraction, 16) * 2 ** (Number(exponent) - 4 * fraction.length)
  return sign === '-' ? -value : value
}
