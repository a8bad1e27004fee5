import type { Env } from '../../env/env.js'
import type { ClusterClock } from '../../store/cluster-clock.js'

/** Keeps one timer per key. Setting a key again replaces its timer. */
export class KeyedTimers {
  readonly #env: Env
  readonly #clock: ClusterClock
  readonly #cancels = new Map<string, () => void>()

  constructor(env: Env, clock: ClusterClock) {
    this.#env = env
    this.#clock = clock
  }

  /** Runs `fn` at cluster time `atMs`, or as soon as possible if that time has passed. */
  set(key: string, atMs: number, fn: () => void): void {
    this.clear(key)
    const cancel = this.#env.after(Math.max(0, atMs - this.#clock.nowMs()), () => {
      this.#cancels.delete(key)
      fn()
    })
    this.#cancels.set(key, cancel)
  }

  clear(key: string): void {
    this.#cancels.get(key)?.()
    this.#cancels.delete(key)
  }

  clearAll(): void {
    for (const cancel of this.#cancels.values()) cancel()
    this.#cancels.clear()
  }
}
