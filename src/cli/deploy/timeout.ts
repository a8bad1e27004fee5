import { errorText } from '../../model/errors.js'
import { DaemonError } from '../../client/daemon-client.js'

/** The deployment's timeout expired while the swarm was unreachable. */
export class OutOfTime extends Error {
  override readonly name = 'OutOfTime'
}

export interface Clock {
  readonly nowMs: () => number
  readonly sleep: (ms: number) => Promise<void>
}

const pollIntervalMs = 300
/** Reads need a timeout, because a connection to a dead host reports no error. */
export const readTimeoutMs = 15_000

/**
 * Whether the error could mean that the daemon or the leader went down during the request. If so, a write may have been
 * applied despite the error.
 */
export function isInterruption(error: unknown): boolean {
  return !(error instanceof DaemonError) || error.status >= 500
}

/** A deployment's deadline. Until it expires, requests that fail during a daemon restart or election are retried. */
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
   * Retries a read-only request until the swarm responds.
   * @throws {OutOfTime} if the deadline expires first.
   * @throws {DaemonError} if the daemon refuses the request.
   */
  async ask<T>(call: () => Promise<T>, warn: (text: string) => void = console.error): Promise<T> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await call()
      } catch (error) {
        if (!isInterruption(error)) throw error
        if (this.isOver) throw new OutOfTime(errorText(error), { cause: error })
        if (attempt === 1) warn(`! ${errorText(error)}; retrying`)
      }
      await this.pause()
    }
  }
}
