import { SerialQueue } from '../../env/serial-queue.js'
import { abortable } from '../abort.js'

interface Round<T> {
  readonly result: Promise<T>
  readonly abort: AbortController
  callers: number
}

/**
 * A call to the engine that many tasks need at the same time. One call runs at a time, and all who ask meanwhile share
 * the next one. So no result is older than the request for it.
 */
export class SharedCall<T> {
  readonly #call: (signal: AbortSignal) => Promise<T>
  readonly #rounds = new SerialQueue()
  #next: Round<T> | undefined
  #callers = 0

  /** @param call its signal aborts when all its callers have given up. */
  constructor(call: (signal: AbortSignal) => Promise<T>) {
    this.#call = call
  }

  get hasCallers(): boolean {
    return this.#callers > 0
  }

  /** Rejects with the error of the call, or with the signal's reason. */
  async run(signal: AbortSignal): Promise<T> {
    signal.throwIfAborted()
    if (this.#next === undefined || this.#next.abort.signal.aborted) this.#next = this.#newRound()
    const round = this.#next
    round.callers++
    this.#callers++
    try {
      return await abortable(signal, round.result)
    } finally {
      this.#callers--
      if (--round.callers === 0 && signal.aborted) round.abort.abort(signal.reason)
    }
  }

  #newRound(): Round<T> {
    const abort = new AbortController()
    const result = this.#rounds.run(() => {
      abort.signal.throwIfAborted()
      this.#next = undefined
      return abortable(abort.signal, this.#call(abort.signal))
    })
    return { result, abort, callers: 0 }
  }
}
