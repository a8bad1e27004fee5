import { errorText } from '../../model/errors.js'
import { DaemonError } from '../daemon-client.js'

/** The time of a deployment has run out while the swarm did not answer. */
export class OutOfTime extends Error {
  override readonly name = 'OutOfTime'
}

export interface Clock {
  readonly nowMs: () => number
  readonly sleep: (ms: number) => Promise<void>
}

const pollIntervalMs = 300

/** Whether a call may have failed because the daemon or the leader went away. A write may then have succeeded. */
export function isInterruption(error: unknown): boolean {
  return !(error instanceof DaemonError) || error.status >= 500
}

/** The time that a deployment has. It outlasts restarts of the daemon and elections. */
export class DeployTimeout {
  readonly #clock: Clock
  readonly #endMs: number

  constructor(clock: Clock, timeoutMs: number) {
    this.#clock = clock
    this.#endMs = clock.nowMs() + timeoutMs
  }

  get nowMs(): number {
    return this.#clock.nowMs()
  }

  get isOver(): boolean {
    return this.nowMs >= this.#endMs
  }

  pause(): Promise<void> {
    return this.#clock.sleep(pollIntervalMs)
  }

  /**
   * Repeats a call that changes nothing until the swarm answers it.
   * @throws {OutOfTime | DaemonError} the latter for a refusal.
   */
  async ask<T>(call: () => Promise<T>): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await call()
      } catch (error) {
        if (!isInterruption(error)) throw error
        if (this.isOver) throw new OutOfTime(errorText(error), { cause: error })
        if (attempt === 1) console.error(`! ${errorText(error)}; retrying`)
      }
      await this.pause()
    }
  }
}
