import { Duplex } from 'node:stream'

/**
 * Returns the two ends of a connection in memory. If one end is destroyed after it has sent everything and ended, the
 * other end can still read all that data. An `error` event without a listener does not crash the process.
 *
 * Use this instead of Node's `duplexPair`, where the effect of `destroy` on the other end depends on the version.
 * @param cutOff creates the error that an end gets if the other end is destroyed before it has sent everything. Without
 * `cutOff`, the input simply ends, as with TCP, and a cut-off stream looks complete.
 */
export function connectionPair(cutOff?: () => Error): readonly [Duplex, Duplex] {
  const near: End = new End(() => far, cutOff)
  const far: End = new End(() => near, cutOff)
  return [near, far]
}

class End extends Duplex {
  readonly #other: () => End
  readonly #cutOff: (() => Error) | undefined
  /** Completes the write that waits for the other end to read. */
  #written: (() => void) | undefined
  #hasSentAll = false

  constructor(other: () => End, cutOff: (() => Error) | undefined) {
    super()
    this.#other = other
    this.#cutOff = cutOff
    this.on('error', () => undefined)
  }

  override _read(): void {
    this.#other().#completeWrite()
  }

  override _write(chunk: Buffer, _encoding: BufferEncoding, written: () => void): void {
    const other = this.#other()
    // If the other end is gone, drop the chunk silently. An error would destroy this end, and with it the input that is
    // still unread.
    if (other.destroyed) setImmediate(written)
    else if (chunk.length === 0) written()
    else {
      this.#written = written
      other.push(chunk)
    }
  }

  override _final(ended: () => void): void {
    this.#hasSentAll = true
    this.#other().push(null)
    ended()
  }

  override _destroy(error: Error | null, destroyed: (error: Error | null) => void): void {
    const other = this.#other()
    process.nextTick(() => {
      if (!this.#hasSentAll) {
        if (this.#cutOff === undefined) other.push(null)
        else other.destroy(this.#cutOff())
      }
      other.#completeWrite()
    })
    destroyed(error)
  }

  #completeWrite(): void {
    const written = this.#written
    this.#written = undefined
    written?.()
  }
}
