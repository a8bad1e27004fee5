const [quote, backslash, comma, bracket, brace] = Buffer.from('"\\,[{')
/** The share of a value's time that an escape in a string takes. */
const escapeCost = 0.25

/** Estimates the number of values in JSON text while it arrives. Parsing costs time for each value, not for each byte. */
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
