import { Condition } from '../../env/condition.js'

/** A bounded queue of lines for a client that may read more slowly than they arrive. */
export class LineQueue {
  readonly #limit: number
  readonly #onOverflow: () => void
  readonly #change = new Condition()
  readonly #lines: string[] = []
  #isClosed = false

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
    this.#change.notify()
  }

  /** Stops accepting lines. Lines that are already queued can still be taken. */
  close(): void {
    this.#isClosed = true
    this.#change.notify()
  }

  /** Returns all queued lines, and waits if there are none. Returns undefined once the queue is closed and empty. */
  async take(): Promise<readonly string[] | undefined> {
    await this.#change.until(() => this.#lines.length > 0 || this.#isClosed)
    return this.#lines.length === 0 ? undefined : this.#lines.splice(0)
  }
}
