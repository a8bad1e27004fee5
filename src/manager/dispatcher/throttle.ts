import { Budget } from '../../env/budget.js'
import type { Env } from '../../env/env.js'

/** Limits a node's expensive requests to one per second, after a short burst. A new request replaces a waiting one. */
export class Throttle {
  readonly #env: Env
  readonly #budget: Budget
  #cancel: (() => void) | undefined

  constructor(env: Env) {
    this.#env = env
    this.#budget = new Budget(env, { perSecond: 1, burst: 3 })
  }

  /** Runs `work` as soon as the rate limit allows. Cancels any earlier work that is still waiting. */
  run(work: () => void): void {
    this.cancel()
    const { waitMs } = this.#budget
    if (waitMs > 0) {
      this.#cancel = this.#env.after(waitMs, () => this.run(work))
      return
    }
    this.#budget.spend(1)
    work()
  }

  cancel(): void {
    this.#cancel?.()
    this.#cancel = undefined
  }
}
