import { Budget } from '../../env/budget.js'
import type { Env } from '../../env/env.js'

/** Throttles a node's expensive requests to one per second after a short burst. Only the latest request runs. */
export class Throttle {
  readonly #env: Env
  readonly #budget: Budget
  #cancel: (() => void) | undefined

  constructor(env: Env) {
    this.#env = env
    this.#budget = new Budget(env, { perSecond: 1, burst: 3 })
  }

  /** Runs `work` now or later. It replaces work that still waits. */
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
