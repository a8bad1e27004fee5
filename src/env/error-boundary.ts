// Keeps one broken object from stopping a control loop. A loop works on many keys, usually object IDs. If the work for
// one key throws, an `ErrorBoundary` reports the error and retries that key later, while the loop continues with the
// others.

import { backoffMs, type Backoff } from './backoff.js'
import type { Env } from './env.js'
import { tryOr } from './expected-errors.js'

/** Runs the work for one key, usually an object's ID. Returns undefined if the work has thrown, or was skipped. */
export type TryKey = <T>(key: string, work: () => T) => T | undefined

/** Lets the error through, for a caller that must fail as a whole. */
export const noBoundary: TryKey = (_key, work) => work()

/** Skips failing keys silently. Use it only where a loop or the status already reports the same error. */
export const skipFailing: TryKey = (_key, work) => tryOr(undefined, work)

/** The consecutive errors of one key. */
export interface KeyFailure {
  readonly key: string
  readonly error: unknown
  readonly count: number
  /** Forgets the failure, and retries the key at once. */
  readonly reset?: () => void
}

/** Collects the failures of one loop. */
export interface FailureSink {
  /** Called after each error of a key, with the same object until `delete`. */
  add(failure: KeyFailure): void
  delete(failure: KeyFailure): void
}

export interface BoundaryOptions {
  /**
   * Receives the failures. Without a sink, the boundary rethrows errors, because nobody would learn of them otherwise.
   */
  readonly sink: FailureSink | undefined
  /** Makes the loop repeat the key's work. */
  readonly retry: (key: string) => void
  /** Whether the key's retry has yet to finish. */
  readonly isPending?: (key: string) => boolean
  readonly backoff?: Backoff
}

interface Entry extends KeyFailure {
  error: unknown
  count: number
  isBackingOff: boolean
  cancelTimer?: () => void
}

export const defaultBackoff: Backoff = { firstMs: 1000, maxMs: 30_000 }
/** A key has recovered if it does not fail within this time after its retry. One successful step is not enough. */
export const recoveryMs = 5000

/** Confines an unexpected error to its key: that key backs off and is reported, while the loop goes on with the others. */
export class ErrorBoundary {
  readonly #env: Pick<Env, 'after'>
  readonly #options: BoundaryOptions
  readonly #entries = new Map<string, Entry>()
  #isStopped = false

  constructor(env: Pick<Env, 'after'>, options: BoundaryOptions) {
    this.#env = env
    this.#options = options
  }

  /** Skips the work while the key backs off. */
  readonly tryKey: TryKey = (key, work) => {
    if (this.isBackingOff(key)) return undefined
    try {
      return work()
    } catch (error) {
      this.fail(key, error)
      return undefined
    }
  }

  /** Reports the error, and retries the key after a delay that doubles each time. */
  fail(key: string, error: unknown): void {
    const { sink, backoff = defaultBackoff } = this.#options
    if (sink === undefined) throw error
    if (this.#isStopped || this.isBackingOff(key)) return
    const entry = this.#getEntry(key)
    entry.error = error
    entry.isBackingOff = true
    this.#setTimer(entry, backoffMs(backoff, ++entry.count), () => this.#retry(entry))
    sink.add(entry)
  }

  /**
   * Reports a failed batch. If the batch has a single key, that key has failed. In a larger batch, the failing key is
   * unknown, so all its keys become suspects. They are retried at once, each in a batch of its own.
   */
  failBatch(keys: readonly string[], error: unknown): void {
    for (const key of keys) {
      if (keys.length === 1) this.fail(key, error)
      else if (!this.#isStopped && !this.isBackingOff(key)) this.#retry(this.#getEntry(key))
    }
  }

  isBackingOff(key: string): boolean {
    return this.#entries.size > 0 && this.#entries.get(key)?.isBackingOff === true
  }

  /** Whether the key has failed, alone or in a batch, and has not recovered yet. It must not share a batch. */
  isSuspect(key: string): boolean {
    return this.#entries.size > 0 && this.#entries.has(key)
  }

  /** Splits a batch, so that each suspect is alone. */
  isolate<T>(batch: readonly T[], keyOf: (item: T) => string): readonly (readonly T[])[] {
    if (this.#entries.size === 0) return [batch]
    const others = batch.filter((item) => !this.isSuspect(keyOf(item)))
    const suspects = batch.filter((item) => this.isSuspect(keyOf(item))).map((item) => [item])
    return others.length === 0 ? suspects : [others, ...suspects]
  }

  /** Cancels all retries, and withdraws all reports. */
  stop(): void {
    this.#isStopped = true
    for (const entry of this.#entries.values()) this.#delete(entry)
  }

  #getEntry(key: string): Entry {
    const reset = () => {
      this.#delete(entry)
      this.#options.retry(key)
    }
    const entry = this.#entries.get(key) ?? { key, error: undefined, count: 0, isBackingOff: false, reset }
    this.#entries.set(key, entry)
    return entry
  }

  #retry(entry: Entry): void {
    entry.isBackingOff = false
    this.#awaitRecovery(entry)
    this.#options.retry(entry.key)
  }

  #awaitRecovery(entry: Entry): void {
    this.#setTimer(entry, recoveryMs, () => {
      if (this.#options.isPending?.(entry.key) === true) this.#awaitRecovery(entry)
      else this.#delete(entry)
    })
  }

  #setTimer(entry: Entry, delayMs: number, fn: () => void): void {
    entry.cancelTimer?.()
    entry.cancelTimer = this.#env.after(delayMs, fn)
  }

  #delete(entry: Entry): void {
    entry.cancelTimer?.()
    this.#entries.delete(entry.key)
    this.#options.sink?.delete(entry)
  }
}
