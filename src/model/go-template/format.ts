import { pad, type Flags } from './flags.js'
import { formatFloat } from './format-float.js'
import { goQuote, isPrintable } from './quote.js'
import { sortedEntries, typeName, type TemplateStruct, type TemplateValue } from './values.js'

/** Formats template values as Go does. Behaviour: go fmt/format.go, fmt/print.go (printValue). */

/** Formats a value as Go's `%v` does. */
export function printed(value: TemplateValue): string {
  return formatValue(value, 'v', {})
}

export function formatValue(value: TemplateValue, verb: string, flags: Flags): string {
  if (value === undefined && (verb === 'v' || verb === 'T')) return pad('<nil>', flags)
  if (value === undefined) return `%!${verb}(<nil>)`
  if (verb === 'T') return pad(truncate(typeName(value), flags), flags)
  const text = formatKnown(value, verb, flags)
  return text ?? `%!${verb}(${typeName(value)}=${formatValue(value, 'v', flags)})`
}

/** Formats a non-nil value. Returns undefined if the verb does not apply to its type. */
function formatKnown(
  value: Exclude<TemplateValue, undefined>,
  verb: string,
  flags: Flags,
): string | undefined {
  switch (typeof value) {
    case 'string':
      return formatText(value, verb, flags)
    case 'boolean':
      return verb === 't' || verb === 'v' ? pad(String(value), flags) : undefined
    case 'bigint':
      return formatInteger(value, verb, flags)
    case 'number':
      return formatFloat(value, verb, flags)
    default:
      break
  }
  if (verb === 'p') return undefined
  if (value.kind === 'uint8') {
    const asHex = verb === 'v' && flags.asSource === true
    return asHex
      ? formatInteger(value.value, 'x', { ...flags, sharp: true })
      : formatInteger(value.value, verb, flags)
  }
  if (value.kind === 'struct') return formatStruct(value, verb, flags)
  const pairs = sortedEntries(value).map((pair) =>
    pair.map((text) => formatValue(text, verb, flags)).join(':'),
  )
  return flags.asSource === true ? `map[string]string{${pairs.join(', ')}}` : `map[${pairs.join(' ')}]`
}

function formatStruct({ type, fields }: TemplateStruct, verb: string, flags: Flags): string {
  const isNamed = flags.named === true || flags.asSource === true
  const parts = Object.entries(fields).map(
    ([name, field]) => (isNamed ? `${name}:` : '') + formatValue(field, verb, flags),
  )
  const isPointer = type.startsWith('*')
  const prefix = (isPointer ? '&' : '') + (flags.asSource === true ? type.slice(isPointer ? 1 : 0) : '')
  return `${prefix}{${parts.join(flags.asSource === true ? ', ' : ' ')}}`
}

function formatText(text: string, verb: string, flags: Flags): string | undefined {
  switch (verb) {
    case 'v':
    case 's':
      if (flags.asSource === true) return formatText(text, 'q', flags)
      return pad(truncate(text, flags), flags)
    case 'q': {
      const shown = truncate(text, flags)
      const isRaw = flags.sharp === true && !/[`\p{Cc}\ufeff]/u.test(shown.replaceAll('\t', ''))
      return pad(isRaw ? `\`${shown}\`` : goQuote(shown, { ascii: flags.plus === true }), flags)
    }
    case 'x':
    case 'X':
      return formatBytes(text, verb, flags)
    default:
      return undefined
  }
}

function formatBytes(text: string, verb: 'x' | 'X', flags: Flags): string {
  const bytes = [...Buffer.from(text).subarray(0, flags.precision)]
  const prefix = flags.sharp === true ? '0x' : ''
  const digits = bytes.map((byte) => byte.toString(16).padStart(2, '0'))
  const shown = flags.space === true ? digits.map((two) => prefix + two).join(' ') : prefix + digits.join('')
  const hex = bytes.length === 0 ? '' : shown
  return pad(verb === 'X' ? hex.toUpperCase() : hex, flags)
}

const bases: Readonly<Record<string, readonly [base: number, prefix: string]>> = {
  v: [10, ''],
  d: [10, ''],
  b: [2, '0b'],
  o: [8, '0'],
  O: [8, '0'],
  x: [16, '0x'],
  X: [16, '0X'],
}

function formatInteger(value: bigint, verb: string, flags: Flags): string | undefined {
  const { precision, width = 0, minus = false, plus = false, space = false, sharp = false } = flags
  if (verb === 'c') return pad(toCharacter(value), flags)
  if (verb === 'q') return pad(goQuote(toCharacter(value), { ascii: plus, quote: "'" }), flags)
  if (verb === 'U') return pad(formatCodePoint(value, flags), { ...flags, zero: false })
  const [base, prefix] = bases[verb] ?? []
  if (base === undefined || prefix === undefined) return undefined
  if (precision === 0 && value === 0n) return ' '.repeat(width)
  const sign = value < 0n ? '-' : plus ? '+' : space ? ' ' : ''
  const isFilled = precision === undefined && flags.zero === true && !minus
  const least = isFilled ? width - sign.length : (precision ?? 0)
  const digits = (value < 0n ? -value : value).toString(base).padStart(least, '0')
  const shown = verb === 'X' ? digits.toUpperCase() : digits
  const isMarked = sharp && !(base === 8 && shown.startsWith('0'))
  const marked = (verb === 'O' ? '0o' : '') + (isMarked ? prefix : '') + shown
  return pad(sign + marked, { ...flags, zero: false })
}

function toCharacter(value: bigint): string {
  const isOne = value >= 0n && value <= 0x10ffffn && !(value >= 0xd800n && value <= 0xdfffn)
  return isOne ? String.fromCodePoint(Number(value)) : '\ufffd'
}

function formatCodePoint(value: bigint, { precision = 0, sharp = false }: Flags): string {
  const digits = BigInt.asUintN(64, value).toString(16).toUpperCase().padStart(Math.max(4, precision), '0')
  const character = toCharacter(value)
  const isShown = sharp && isPrintable(character) && character.codePointAt(0) === Number(value)
  return `U+${digits}${isShown ? ` '${character}'` : ''}`
}

function truncate(text: string, { precision }: Flags): string {
  return precision === undefined ? text : Array.from(text).slice(0, precision).join('')
}
