import { inTime } from '../../../env/deadline.js'
import type { Env } from '../../../env/env.js'
import { abortable } from '../../../env/abortable.js'

/**
 * The longest that a call waits for the previous one to finish. A call can hang forever, for example when it pulls from
 * a stalled registry.
 */
const waitTimeoutMs = 10_000

interface Batch<T> {
  readonly result: Promise<T>
  readonly abort: AbortController
  callers: number
}

/**
 * Coalesces concurrent calls to the engine. Requests that arrive during a call are batched into the next call, so no
 * caller gets a result that is older than its request.
 */
export class SharedCall<T> {
  readonly #env: Env
  readonly #call: (signal: AbortSignal) => Promise<T>
  /** Resolves when the most recently started call has ended. */
  #running: Promise<unknown> = Promise.resolve()
  #next: Batch<T> | undefined
  #callers = 0

  /** @param call the operation to share. Its signal aborts only when every caller waiting for it has aborted. */
  constructor(env: Env, call: (signal: AbortSignal) => Promise<T>) {
    this.#env = env
    this.#call = call
  }

  get hasCallers(): boolean {
    return this.#callers > 0
  }

  /** Returns the result of the next shared call. Rejects if that call fails, or if `signal` aborts. */
  async run(signal: AbortSignal): Promise<T> {
    signal.throwIfAborted()
    if (this.#next === undefined || this.#next.abort.signal.aborted) this.#next = this.#newBatch()
    const batch = this.#next
    batch.callers++
    this.#callers++
    try {
      return await abortable(signal, batch.result)
    } finally {
      this.#callers--
      if (--batch.callers === 0 && signal.aborted) batch.abort.abort(signal.reason)
    }
  }

  #newBatch(): Batch<T> {
    const abort = new AbortController()
    const result = inTime(this.#env, waitTimeoutMs, this.#running).then(() => {
      abort.signal.throwIfAborted()
      this.#next = undefined
      const call = abortable(abort.signal, this.#call(abort.signal))
      this.#running = Promise.allSettled([call])
      return call
    })
    return { result, abort, callers: 0 }
  }
}
