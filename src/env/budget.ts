import type { Env } from './env.js'

/** An allowance that refills with time. Spending may overdraw it: the spender then has to wait. */
export class Budget {
  readonly #env: Pick<Env, 'monotonicMs'>
  readonly #perMs: number
  readonly #burst: number
  #spent = 0
  #sinceMs: number

  /** @param limits `burst` can be spent at once, and `perSecond` comes back. Both have the same unit. */
  constructor(env: Pick<Env, 'monotonicMs'>, limits: { readonly perSecond: number; readonly burst: number }) {
    this.#env = env
    this.#perMs = limits.perSecond / 1000
    this.#burst = limits.burst
    this.#sinceMs = env.monotonicMs()
  }

  /** Time until it is no longer overdrawn. */
  get waitMs(): number {
    return Math.max(0, Math.ceil((this.#refill() - this.#burst) / this.#perMs))
  }

  get isFull(): boolean {
    return this.#refill() === 0
  }

  spend(cost: number): void {
    this.#spent = this.#refill() + cost
  }

  /** @returns what is still spent. */
  #refill(): number {
    const nowMs = this.#env.monotonicMs()
    this.#spent = Math.max(0, this.#spent - (nowMs - this.#sinceMs) * this.#perMs)
    this.#sinceMs = nowMs
    return this.#spent
  }
}
