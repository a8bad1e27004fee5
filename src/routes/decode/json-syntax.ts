import { formatLimit, limits } from '../../model/limits.js'

/**
 * A JSON syntax tree. Unlike `JSON.parse`, it preserves duplicate fields and the exact text of numbers, because both
 * matter to Go's decoder. Error messages match Go's (encoding/json, scanner.go).
 */
export type JsonValue = null | boolean | string | JsonNumber | JsonObject | readonly JsonValue[]

/** A JSON number, kept as its source text. */
export class JsonNumber {
  readonly text: string

  constructor(text: string) {
    this.text = text
  }
}

/** A JSON object, with its fields in source order and duplicates kept. */
export class JsonObject {
  readonly fields: readonly (readonly [name: string, value: JsonValue])[]

  constructor(fields: readonly (readonly [string, JsonValue])[]) {
    this.fields = fields
  }
}

/** The text is not valid JSON. `truncated` is true if the text ended in the middle of a value. */
export class JsonSyntaxError extends Error {
  readonly truncated: boolean

  constructor(message: string, truncated = false) {
    super(message)
    this.truncated = truncated
  }
}

/** Maximum nesting depth. Go allows 10,000 levels, but that would overflow the stack here. */
const maxDepth = limits.jsonDepth.max

/** Parses the first JSON value in `text`, and returns it with the index where it ends. Ignores the remaining text. */
export function parseJson(text: string): { readonly value: JsonValue; readonly end: number } {
  const parser = new Parser(text)
  const value = parser.value(0)
  return { value, end: parser.at }
}

/** True if another value follows `at`. As in Go's `Decoder.More`, white space and a closing bracket do not count. */
export function hasMore(text: string, at: number): boolean {
  const rest = /[^ \t\r\n]/.exec(text.slice(at))?.[0]
  return rest !== undefined && rest !== ']' && rest !== '}'
}

class Parser {
  readonly #text: string
  at = 0

  constructor(text: string) {
    this.#text = text
  }

  value(depth: number): JsonValue {
    if (depth > maxDepth)
      throw new JsonSyntaxError(`exceeded max depth: the limit is ${formatLimit(limits.jsonDepth)}`)
    this.#skipSpace()
    const char = this.#text[this.at]
    switch (char) {
      case '{':
        return this.#object(depth)
      case '[':
        return this.#array(depth)
      case '"':
        return this.#string()
      case 't':
        return this.#literal('true', true)
      case 'f':
        return this.#literal('false', false)
      case 'n':
        return this.#literal('null', null)
      default:
        if (char === '-' || isDigit(char)) return this.#number()
        throw this.#unexpected('looking for beginning of value')
    }
  }

  #object(depth: number): JsonObject {
    const fields: [string, JsonValue][] = []
    this.at++
    this.#skipSpace()
    if (this.#take('}')) return new JsonObject(fields)
    for (;;) {
      this.#skipSpace()
      if (this.#text[this.at] !== '"') throw this.#unexpected('looking for beginning of object key string')
      const name = this.#string()
      this.#skipSpace()
      if (!this.#take(':')) throw this.#unexpected('after object key')
      fields.push([name, this.value(depth + 1)])
      this.#skipSpace()
      if (this.#take('}')) return new JsonObject(fields)
      if (!this.#take(',')) throw this.#unexpected('after object key:value pair')
    }
  }

  #array(depth: number): JsonValue[] {
    const items: JsonValue[] = []
    this.at++
    this.#skipSpace()
    if (this.#take(']')) return items
    for (;;) {
      items.push(this.value(depth + 1))
      this.#skipSpace()
      if (this.#take(']')) return items
      if (!this.#take(',')) throw this.#unexpected('after array element')
    }
  }

  #string(): string {
    const start = this.at
    // Skip a run of unescaped characters with one regex match, because a secret is one very long string.
    plainCharacters.lastIndex = start + 1
    plainCharacters.test(this.#text)
    this.at = Math.max(plainCharacters.lastIndex, start + 1)
    while (this.#text[this.at] !== '"') {
      const char = this.#text[this.at]
      if (char === undefined || char < ' ') throw this.#unexpected('in string literal')
      if (char === '\\') this.#escape()
      else this.at++
      validRun.lastIndex = this.at
      if (validRun.test(this.#text)) this.at = validRun.lastIndex
    }
    this.at++
    return JSON.parse(this.#text.slice(start, this.at)) as string
  }

  #escape(): void {
    this.at++
    const char = this.#text[this.at]
    if (char === undefined || !'"\\/bfnrtu'.includes(char)) throw this.#unexpected('in string escape code')
    this.at++
    if (char !== 'u') return
    for (let digits = 0; digits < 4; digits++, this.at++) {
      if (!/[0-9a-fA-F]/.test(this.#text[this.at] ?? '')) {
        throw this.#unexpected('in \\u hexadecimal character escape')
      }
    }
  }

  #number(): JsonNumber {
    const start = this.at
    if (this.#take('-') && !isDigit(this.#text[this.at])) throw this.#unexpected('in numeric literal')
    if (!this.#take('0')) this.#digits()
    if (this.#take('.')) {
      if (!isDigit(this.#text[this.at])) throw this.#unexpected('after decimal point in numeric literal')
      this.#digits()
    }
    if (this.#take('e') || this.#take('E')) {
      if (!this.#take('+')) this.#take('-')
      if (!isDigit(this.#text[this.at])) throw this.#unexpected('in exponent of numeric literal')
      this.#digits()
    }
    return new JsonNumber(this.#text.slice(start, this.at))
  }

  #digits(): void {
    while (isDigit(this.#text[this.at])) this.at++
  }

  #literal<T>(word: string, value: T): T {
    for (const expected of word) {
      if (this.#text[this.at] !== expected) {
        throw this.#unexpected(`in literal ${word} (expecting ${quote(expected)})`)
      }
      this.at++
    }
    return value
  }

  #skipSpace(): void {
    if (this.#text.charCodeAt(this.at) > 0x20) return
    spaces.lastIndex = this.at
    if (spaces.test(this.#text)) this.at = spaces.lastIndex
  }

  #take(char: string): boolean {
    if (this.#text[this.at] !== char) return false
    this.at++
    return true
  }

  #unexpected(context: string): JsonSyntaxError {
    const char = this.#text[this.at]
    if (char === undefined) return new JsonSyntaxError('unexpected end of JSON input', true)
    return new JsonSyntaxError(`invalid character ${quote(char)} ${context}`)
  }
}

const spaces = /[ \t\n\r]+/y
const plainCharacters = /[^"\\\p{Cc}]*/uy
/** Matches valid JSON string content. The repetition is bounded, because each iteration uses regex stack space. */
const validRun = /(?:\\["\\/bfnrt]|\\u[0-9a-fA-F]{4}|[ !#-[\]-\uffff]){1,1000}/y

function isDigit(char: string | undefined): boolean {
  return char !== undefined && char >= '0' && char <= '9'
}

/** Quotes a character as Go's error messages do. For a non-ASCII character, Go shows only the first byte. */
function quote(char: string): string {
  if (char === "'") return `'\\''`
  if (char === '"') return `'"'`
  const byte = Buffer.from(char)[0] ?? 0
  if (byte < 0x20 || byte === 0x7f) {
    const short = { 7: 'a', 8: 'b', 9: 't', 10: 'n', 11: 'v', 12: 'f', 13: 'r' }[byte]
    return short === undefined ? `'\\x${byte.toString(16).padStart(2, '0')}'` : `'\\${short}'`
  }
  return char === '\\' ? `'\\\\'` : `'${String.fromCharCode(byte)}'`
}
