/** Quotes and unquotes strings and characters as Go does. Behaviour: go strconv/quote.go. */

const escapes: Readonly<Record<string, string>> = {
  a: '\x07',
  b: '\b',
  f: '\f',
  n: '\n',
  r: '\r',
  t: '\t',
  v: '\v',
  '\\': '\\',
}
const escapeOf = new Map(Object.entries(escapes).map(([letter, character]) => [character, `\\${letter}`]))

const escape = /\\(?:x([\da-fA-F]{2})|u([\da-fA-F]{4})|U([\da-fA-F]{8})|([0-7]{3})|([^xuU0-7]))/y

/** The value of a Go string literal, or undefined if an escape is invalid. */
export function unquote(literal: string): string | undefined {
  const quote = literal.slice(0, 1)
  const inner = literal.slice(1, -1)
  if (quote === '`') return inner.replaceAll('\r', '')
  const bytes: Buffer[] = []
  for (let at = 0; at < inner.length;) {
    escape.lastIndex = at
    const [text, hex, short, long, octal, letter] = escape.exec(inner) ?? []
    if (text === undefined) {
      if (inner[at] === '\\') return undefined
      const end = inner.indexOf('\\', at)
      const plain = inner.slice(at, end < 0 ? undefined : end)
      bytes.push(Buffer.from(plain))
      at += plain.length
      continue
    }
    at += text.length
    const escaped =
      letter !== undefined
        ? Buffer.from(letter === quote ? quote : (escapes[letter] ?? ''))
        : (decodeByte(hex, octal) ?? decodeCharacter(short ?? long ?? ''))
    if (escaped.length === 0) return undefined
    bytes.push(escaped)
  }
  return Buffer.concat(bytes).toString()
}

function decodeByte(hex: string | undefined, octal: string | undefined): Buffer | undefined {
  const byte = hex !== undefined ? parseInt(hex, 16) : parseInt(octal ?? '', 8)
  if (Number.isNaN(byte)) return undefined
  return byte < 256 ? Buffer.of(byte) : Buffer.of()
}

function decodeCharacter(hex: string): Buffer {
  const point = parseInt(hex, 16)
  return isCharacter(point) ? Buffer.from(String.fromCodePoint(point)) : Buffer.of()
}

function isCharacter(point: number): boolean {
  return point <= 0x10ffff && (point < 0xd800 || point > 0xdfff)
}

/** Quotes and escapes a string as Go's `strconv.Quote` does. With `ascii`, also escapes non-ASCII characters. */
export function goQuote(text: string, { ascii = false, quote = '"' } = {}): string {
  const inner = Array.from(text, (character) => {
    if (character === quote) return `\\${quote}`
    const known = escapeOf.get(character)
    if (known !== undefined) return known
    const point = character.codePointAt(0) ?? 0
    if (ascii ? point >= 0x20 && point < 0x7f : isPrintable(character)) return character
    if (point < 0x80) return `\\x${formatHex(point, 2)}`
    return point < 0x10000 ? `\\u${formatHex(point, 4)}` : `\\U${formatHex(point, 8)}`
  })
  return quote + inner.join('') + quote
}

export function isPrintable(character: string): boolean {
  return /^[\p{L}\p{M}\p{N}\p{P}\p{S} ]$/u.test(character)
}

/** Formats a character for error messages: `U+0023 '#'`. */
export function characterName(character: string): string {
  const name = `U+${formatHex(character.codePointAt(0) ?? 0, 4).toUpperCase()}`
  return isPrintable(character) ? `${name} '${character}'` : name
}

function formatHex(point: number, digits: number): string {
  return point.toString(16).padStart(digits, '0')
}
