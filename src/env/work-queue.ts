import { backoffMs, type Backoff } from './backoff.js'
import type { Env } from './env.js'
import { defaultBackoff, ErrorBoundary, type FailureSink } from './error-boundary.js'

type Clock = Pick<Env, 'after' | 'monotonicMs'>

/** Where a queue reports unexpected errors. */
export interface Reporting {
  readonly sink: FailureSink
  /** Whether the failure of a run is an ordinary one, such as a node that does not respond. */
  readonly isExpected: (error: unknown) => boolean
}

/** A key's failure count is forgotten after this multiple of the longest backoff without a failure. */
const backoffsRemembered = 10

/**
 * The keys, usually IDs, that a control loop must reconcile. A key is ready at most once, however often it is added. It
 * can also wait for a timer, or run in the background. The model is the workqueue of Kubernetes' client-go.
 *
 * Iteration yields the ready keys, oldest first.
 */
export class WorkQueue implements Iterable<string> {
  /**
   * Catches the errors of each key's work, and adds the key again after its backoff. `forget` does not cancel such a
   * retry.
   */
  readonly errors: ErrorBoundary
  readonly #reporting: Reporting | undefined
  readonly #env: Clock
  readonly #onReady: () => void
  readonly #backoff: Backoff
  readonly #ready = new Set<string>()
  readonly #timers = new Map<string, { readonly atMs: number; readonly cancel: () => void }>()
  /** In the order of the last failure. */
  readonly #failures = new Map<string, { readonly count: number; readonly atMs: number }>()
  readonly #runs = new Map<
    string,
    { readonly abort: AbortController; readonly atMs: number; again: boolean }
  >()
  #isStopped = false

  /** @param onReady called when a key is added or its timer fires. It runs within `add`. */
  constructor(env: Clock, onReady: () => void, backoff = defaultBackoff, reporting?: Reporting) {
    this.errors = new ErrorBoundary(env, {
      sink: reporting?.sink,
      retry: (key) => this.add(key),
      isPending: (key) => this.has(key) || this.isRunning(key),
      backoff,
    })
    this.#reporting = reporting
    this.#env = env
    this.#onReady = onReady
    this.#backoff = backoff
  }

  /** The number of ready keys. */
  get size(): number {
    return this.#ready.size
  }

  [Symbol.iterator](): Iterator<string> {
    return this.#ready.values()
  }

  has(key: string): boolean {
    return this.#ready.has(key)
  }

  /** Makes the key ready. A running key becomes ready when its run ends. */
  add(key: string): void {
    const run = this.#runs.get(key)
    if (run !== undefined) run.again = true
    else if (!this.#isStopped) {
      this.#ready.add(key)
      this.#onReady()
    }
  }

  addAll(objects: Iterable<{ readonly id: string }>): void {
    for (const { id } of objects) this.add(id)
  }

  /** Adds the key after `delayMs`, unless it has an earlier timer. Infinity sets no timer. */
  addAfter(key: string, delayMs: number): void {
    const atMs = this.#env.monotonicMs() + delayMs
    const timer = this.#timers.get(key)
    if (this.#isStopped || atMs >= (timer?.atMs ?? Infinity)) return
    timer?.cancel()
    const cancel = this.#env.after(Math.max(0, delayMs), () => {
      this.#timers.delete(key)
      this.add(key)
    })
    this.#timers.set(key, { atMs, cancel })
  }

  /** Whether the key has a timer. */
  isWaiting(key: string): boolean {
    return this.#timers.has(key)
  }

  /** Counts a failure, and adds the key after a delay that doubles with each failure. */
  retry(key: string): void {
    const nowMs = this.#env.monotonicMs()
    for (const [old, { atMs }] of this.#failures) {
      if (nowMs - atMs < backoffsRemembered * this.#backoff.maxMs) break
      this.#failures.delete(old)
    }
    const count = this.failures(key) + 1
    this.#failures.delete(key)
    this.#failures.set(key, { count, atMs: nowMs })
    this.addAfter(key, backoffMs(this.#backoff, count))
  }

  /** How often the key has failed in a row. */
  failures(key: string): number {
    return this.#failures.get(key)?.count ?? 0
  }

  /** Takes one ready key out of the queue. Its timer stays. @returns whether it was ready. */
  delete(key: string): boolean {
    return this.#ready.delete(key)
  }

  /** Takes the oldest ready keys out of the queue. */
  take(limit = Infinity): string[] {
    const keys: string[] = []
    for (const key of this.#ready) {
      if (keys.length === limit) break
      keys.push(key)
      this.#ready.delete(key)
    }
    return keys
  }

  /** Removes all traces of the key: it is no longer ready, its timer and failures are gone, and its run aborts. */
  forget(key: string): void {
    const run = this.#runs.get(key)
    this.#timers.get(key)?.cancel()
    for (const keys of [this.#ready, this.#timers, this.#failures, this.#runs]) keys.delete(key)
    run?.abort.abort()
  }

  /** Takes all ready keys, and calls `run` for each. */
  runEach(work: (key: string, signal: AbortSignal) => Promise<void>): void {
    for (const key of this.take()) this.run(key, (signal) => work(key, signal))
  }

  /**
   * Starts `work` in the background, for a key that is not running. If it fails, the key is retried, so `work` only has
   * to log why. An unexpected error is also reported. The outcome of an aborted run is ignored.
   */
  run(key: string, work: (signal: AbortSignal) => Promise<void>): void {
    const run = { abort: new AbortController(), atMs: this.#env.monotonicMs(), again: false }
    this.#runs.set(key, run)
    const ended = new Promise<void>((resolve, reject) => void work(run.abort.signal).then(resolve, reject))
    void Promise.allSettled([ended]).then(([outcome]) => {
      if (run.abort.signal.aborted) return
      this.#runs.delete(key)
      if (outcome.status === 'fulfilled') this.#failures.delete(key)
      else {
        if (this.#reporting?.isExpected(outcome.reason) === false) this.errors.fail(key, outcome.reason)
        this.retry(key)
      }
      if (run.again) this.add(key)
    })
  }

  isRunning(key: string): boolean {
    return this.#runs.has(key)
  }

  /** Counts the runs that began in the last `periodMs`, and have not ended. */
  startedWithin(periodMs: number): number {
    const nowMs = this.#env.monotonicMs()
    return [...this.#runs.values()].filter(({ atMs }) => nowMs - atMs < periodMs).length
  }

  /** Cancels all timers and aborts all runs. Afterwards, the queue accepts no keys. */
  stop(): void {
    this.#isStopped = true
    this.errors.stop()
    for (const key of [...this.#ready, ...this.#timers.keys(), ...this.#runs.keys()]) this.forget(key)
  }
}
