import type { LogMessage, LogOptions } from '../../../src/model/logs/logs.js'

/** A growing container log that, like an engine's, can be read by `tail` or `since`. */
export class FakeLog {
  readonly messages: LogMessage[] = []
  readonly #readers = new Set<() => void>()

  append(message: LogMessage): void {
    this.messages.push(message)
    for (const wake of this.#readers) wake()
  }

  /** `tail` counts both streams, as in dockerd. */
  async *read(options: LogOptions, signal: AbortSignal): AsyncGenerator<readonly LogMessage[], void> {
    const sinceNs = BigInt(Math.floor(options.sinceMs ?? 0)) * 1_000_000n
    const isSelected = ({ stream, timestampNs }: LogMessage) => options[stream] && timestampNs >= sinceNs
    let at = Math.max(0, this.messages.length - (options.tail ?? Infinity))
    while (!signal.aborted) {
      const selected = this.messages.slice(at).filter(isSelected)
      at = this.messages.length
      if (selected.length > 0) yield selected
      else if (!options.follow) return
      else await this.#change(signal)
    }
  }

  #change(signal: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      const wake = () => {
        this.#readers.delete(wake)
        signal.removeEventListener('abort', wake)
        resolve()
      }
      this.#readers.add(wake)
      signal.addEventListener('abort', wake, { once: true })
    })
  }
}
