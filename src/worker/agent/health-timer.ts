import type { Env } from '../../env/env.js'

const retryMs = 1000

interface TimedTask {
  /** Asks the engine whether the container runs right now. Must not reject. */
  isRunning(): Promise<boolean>
  onHealthy(): void
}

/** Reports a task as healthy once it has been ready for its whole monitor period (`TaskOrigin.monitorMs`). */
export class HealthTimer {
  readonly #env: Env
  readonly #task: TimedTask
  /** Present while a period runs. */
  #period: { cancel: () => void } | undefined

  constructor(env: Env, task: TimedTask) {
    this.#env = env
    this.#task = task
  }

  /** Begins the period, unless it has begun already. */
  start(monitorMs: number): void {
    if (this.#period !== undefined) return
    // The timer alone proves nothing: after a freeze of skepd, it fires before the container's exit is noticed.
    const confirm = async () => {
      const isRunning = await this.#task.isRunning()
      if (this.#period !== period) return
      if (isRunning) this.#task.onHealthy()
      else period.cancel = this.#env.after(retryMs, () => void confirm())
    }
    const period = { cancel: this.#env.after(monitorMs, () => void confirm()) }
    this.#period = period
  }

  stop(): void {
    this.#period?.cancel()
    this.#period = undefined
  }
}
