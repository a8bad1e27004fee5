import type { Logger } from './log.js'
import type { Measure } from './measure.js'

/**
 * The injected clock, timers, randomness and log. Production uses `systemEnv`. Tests use a simulated one, whose time
 * moves only on `advance()`.
 */
export interface Env {
  /** The wall clock in Unix milliseconds. It may jump. Use it for timestamps that users see. */
  nowMs(): number
  /** Milliseconds since an arbitrary origin. It never goes back. Use it for timeouts. */
  monotonicMs(): number
  /** Runs `fn` once after `delayMs` (0 = in a later turn). Returns a function that cancels it. */
  after(delayMs: number, fn: () => void): () => void
  /** Runs `fn` after the I/O events of this turn of the event loop, as `setImmediate` does. */
  readonly defer: (fn: () => void) => void
  /** Uniform integer in [0, bound). Seeded in tests. */
  randomInt(bound: number): number
  /** Returns `length` bytes from the system's CSPRNG. Seeded in tests. */
  randomBytes(length: number): Buffer
  /** The size to which the JavaScript heap may grow. Absent if no limit is known. */
  readonly heapLimitBytes?: number
  readonly log: Logger
  /** Records a duration for the metrics. */
  readonly measure: Measure
}

/** Resolves after `delayMs`, rejects with the signal's reason when `signal` aborts first. */
export function sleep(env: Env, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) {
      reject(signal.reason as Error)
      return
    }
    const onAbort = () => {
      cancel()
      reject(signal?.reason as Error)
    }
    const cancel = env.after(delayMs, () => {
      signal?.removeEventListener('abort', onAbort)
      resolve()
    })
    signal?.addEventListener('abort', onAbort, { once: true })
  })
}
