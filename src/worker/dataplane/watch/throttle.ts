import { Budget } from '../../../env/budget.js'
import type { Env } from '../../../env/env.js'

export interface ThrottleOptions {
  /** Delay before a run. Requests within this time share the run. */
  readonly delayMs: number
  /** Number of runs allowed in quick succession. After that, the rate is limited to `perSecond`. */
  readonly burst: number
  readonly perSecond: number
}

/** Runs a callback whenever a run is requested, but rate-limited, and never twice at the same time. */
export class Throttle {
  readonly #env: Env
  readonly #delayMs: number
  readonly #budget: Budget
  readonly #work: () => Promise<void>
  #state: 'idle' | 'waiting' | 'running' | 'requested again' | 'stopped' = 'idle'
  #cancel: () => void = () => undefined

  /** @param work must not reject. */
  constructor(env: Env, options: ThrottleOptions, work: () => Promise<void>) {
    this.#env = env
    this.#delayMs = options.delayMs
    this.#budget = new Budget(env, options)
    this.#work = work
  }

  request(): void {
    if (this.#state === 'running') this.#state = 'requested again'
    if (this.#state !== 'idle') return
    this.#state = 'waiting'
    this.#budget.spend(1)
    this.#cancel = this.#env.after(Math.max(this.#delayMs, this.#budget.waitMs), () => {
      this.#state = 'running'
      void this.#work().then(() => this.#finish())
    })
  }

  stop(): void {
    this.#state = 'stopped'
    this.#cancel()
  }

  #finish(): void {
    if (this.#state === 'stopped') return
    const isRequested = this.#state === 'requested again'
    this.#state = 'idle'
    if (isRequested) this.request()
  }
}
