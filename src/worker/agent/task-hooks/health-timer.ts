import type { Env } from '../../../env/env.js'

const retryMs = 1000

interface TimedTask {
  /** Asks the engine whether the container runs right now. Must not reject. */
  isRunning(): Promise<boolean>
  onHealthy(): void
}

/**
 * Reports a task as healthy once it has been ready without interruption for its monitor period
 * (`TaskOrigin.monitorMs`). That is the time for which a rolling update watches a new task, like Docker's
 * `--update-monitor`.
 */
export class HealthTimer {
  readonly #env: Env
  readonly #task: TimedTask
  /** Set between `start` and `stop`. */
  #period: { cancel: () => void } | undefined

  constructor(env: Env, task: TimedTask) {
    this.#env = env
    this.#task = task
  }

  /** Begins the period, unless it has begun already. */
  start(monitorMs: number): void {
    if (this.#period !== undefined) return
    // Ask the engine before reporting. If skepd was frozen for a while, the timer fires before skepd has noticed that
    // the container exited.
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
