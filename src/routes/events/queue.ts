/** A bounded queue of lines for a client that may read more slowly than they arrive. */
export class LineQueue {
  readonly #limit: number
  readonly #onOverflow: () => void
  #lines: string[] = []
  #isClosed = false
  #wake: (() => void) | undefined

  /** @param onOverflow called once if more than `limit` lines are queued. The queue then closes. */
  constructor(limit: number, onOverflow: () => void) {
    this.#limit = limit
    this.#onOverflow = onOverflow
  }

  push(line: string): void {
    if (this.#isClosed) return
    this.#lines.push(line)
    if (this.#lines.length > this.#limit) {
      this.close()
      this.#onOverflow()
    }
    this.#wake?.()
  }

  /** Stops accepting lines. Lines that are already queued can still be taken. */
  close(): void {
    this.#isClosed = true
    this.#wake?.()
  }

  /** Returns all queued lines, and waits if there are none. Returns undefined once the queue is closed and empty. */
  async take(): Promise<readonly string[] | undefined> {
    while (this.#lines.length === 0) {
      if (this.#isClosed) return undefined
      await new Promise<void>((resolve) => {
        this.#wake = resolve
      })
    }
    const lines = this.#lines
    this.#lines = []
    return lines
  }
}
