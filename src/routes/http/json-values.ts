const [quote, backslash, comma, bracket, brace] = Buffer.from('"\\,[{')
/**
 * How much an escape sequence in a string adds to `JsonValueCounter.count`, where a whole JSON value adds 1. Escapes
 * are counted because they also take time to parse.
 */
const escapeCost = 0.25

/**
 * Estimates the number of values in JSON text as it arrives. That predicts parsing time better than its size does.
 * `jsonWeight` needs the whole text, and would block the event loop for too long with a body of megabytes.
 */
export class JsonValueCounter {
  count = 0
  #isInString = false
  #isEscaped = false

  add(chunk: Buffer): void {
    for (let at = 0; at < chunk.length; at++) {
      const byte = chunk[at]
      if (this.#isEscaped) {
        this.#isEscaped = false
        this.count += escapeCost
      } else if (byte === quote) this.#isInString = !this.#isInString
      else if (this.#isInString) this.#isEscaped = byte === backslash
      else if (byte === comma || byte === bracket || byte === brace) this.count++
    }
  }
}
