import { pad, type Flags } from './flags.js'

/**
 * Formats a floating-point number as Go does. `%b` and `%x` are not supported.
 * Behaviour: go strconv/ftoa.go, fmt/format.go (fmtFloat).
 * @returns undefined if the verb does not apply to floats.
 */
export function formatFloat(value: number, verb: string, flags: Flags): string | undefined {
  const { plus = false, space = false, minus = false, zero = false, width = 0 } = flags
  const digits = formatDigits(Math.abs(value), verb.toLowerCase(), flags)
  if (digits === undefined) return undefined
  const shown = verb === 'E' || verb === 'G' ? digits.toUpperCase() : digits
  const sign = value < 0 || Object.is(value, -0) ? '-' : plus ? '+' : space ? ' ' : ''
  if (zero && !minus) return sign + shown.padStart(width - sign.length, '0')
  return pad(sign + shown, flags)
}

function formatDigits(value: number, verb: string, { precision, sharp = false }: Flags): string | undefined {
  switch (verb) {
    case 'f':
      return withPoint(fixed(value, precision ?? 6), sharp, 0)
    case 'e':
      return withPoint(exponential(rounded(value, (precision ?? 6) + 1)), sharp, 0)
    case 'v':
    case 'g':
      return withPoint(general(value, precision), sharp, precision ?? 6)
    default:
      return undefined
  }
}

interface Decimal {
  readonly digits: string
  /** The power of ten of the first digit. */
  readonly exponent: number
}

function fixed(value: number, places: number): string {
  const digits = scaled(value, places)
    .toString()
    .padStart(places + 1, '0')
  const whole = digits.slice(0, digits.length - places)
  return places === 0 ? whole : `${whole}.${digits.slice(-places)}`
}

function exponential({ digits, exponent }: Decimal): string {
  const fraction = digits.length > 1 ? `.${digits.slice(1)}` : ''
  const power = String(Math.abs(exponent)).padStart(2, '0')
  return `${digits.slice(0, 1)}${fraction}e${exponent < 0 ? '-' : '+'}${power}`
}

/** Implements `%g`, which uses an exponent only for very large or very small numbers. */
function general(value: number, precision: number | undefined): string {
  if (value === 0) return '0'
  const count = Math.max(1, precision ?? 6)
  const exact = precision === undefined ? shortest(value) : rounded(value, count)
  const digits = exact.digits.replace(/0+$/, '')
  const { exponent } = exact
  const isWhole = digits.length > exponent
  const most = precision !== undefined && isWhole ? Math.min(count, digits.length) : count
  if (exponent < -4 || exponent >= most) return exponential({ digits, exponent })
  return fixed(value, Math.max(0, digits.length - 1 - exponent))
}

function shortest(value: number): Decimal {
  const [mantissa = '', exponent] = value.toExponential().split('e')
  return { digits: mantissa.replace('.', ''), exponent: Number(exponent) }
}

function rounded(value: number, count: number): Decimal {
  if (value === 0) return { digits: '0'.repeat(count), exponent: 0 }
  let exponent = Math.floor(Math.log10(value))
  for (;;) {
    const digits = scaled(value, count - 1 - exponent).toString()
    if (digits.length === count) return { digits, exponent }
    exponent += digits.length > count ? 1 : -1
  }
}

/** Returns value × 10^places, rounded half to even. */
function scaled(value: number, places: number): bigint {
  // Take the IEEE 754 double apart, so that value = mantissa × 2^shift, and bigints can round it exactly.
  const bits = new DataView(new ArrayBuffer(8))
  bits.setFloat64(0, value)
  const exponent = bits.getUint16(0) >> 4
  const fraction = bits.getBigUint64(0) & (2n ** 52n - 1n)
  const shift = Math.max(1, exponent) - 1075
  const mantissa = exponent === 0 ? fraction : fraction + 2n ** 52n
  const above = mantissa * 2n ** BigInt(Math.max(0, shift)) * 10n ** BigInt(Math.max(0, places))
  const below = 2n ** BigInt(Math.max(0, -shift)) * 10n ** BigInt(Math.max(0, -places))
  const whole = above / below
  const rest = (above % below) * 2n
  return rest > below || (rest === below && whole % 2n === 1n) ? whole + 1n : whole
}

/** Implements the `#` flag: always prints a decimal point, and pads with zeros to `count` digits. */
function withPoint(text: string, sharp: boolean, count: number): string {
  if (!sharp) return text
  const [mantissa = '', power] = text.split('e')
  const digits = mantissa.replace('.', '').replace(/^0+(?=.)/, '')
  const zeros = '0'.repeat(Math.max(0, count - digits.length))
  return mantissa + (mantissa.includes('.') ? '' : '.') + zeros + (power === undefined ? '' : `e${power}`)
}
