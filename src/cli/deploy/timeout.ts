// Timeouts and retries that let a CLI command ride out a daemon restart or a leader election.
import { setTimeout as wait } from 'node:timers/promises'
import { errorText } from '../../model/errors.js'
import { connectTimeoutMs } from '../../client/connection.js'
import { DaemonError, DaemonClient } from '../../client/daemon-client.js'

/** The deployment's timeout expired while the swarm was unreachable. */
export class OutOfTime extends Error {
  override readonly name = 'OutOfTime'
  readonly code = 'DeadlineExceeded'
}

export interface Clock {
  readonly nowMs: () => number
  readonly sleep: (ms: number) => Promise<void>
}

const pollIntervalMs = 300

/**
 * Whether the error could mean that the daemon or the leader went down during the request. If so, a write may have been
 * applied despite the error.
 */
export function isInterruption(error: unknown): boolean {
  return !(error instanceof DaemonError) || error.status >= 500
}

/** Retries an interrupted read or plan once, so that a brief outage does not waste a build. */
export class RetryingClient extends DaemonClient {
  override async json(...request: Parameters<DaemonClient['json']>): Promise<unknown> {
    const [method, path, options] = request
    try {
      return await super.json(...request)
    } catch (error) {
      // Do not retry a registry lookup: if the registry is down, that would only double the wait.
      const isRead =
        method === 'GET' ? !path.startsWith('/distribution/') : /\/stacks\/[^?]+\/plan(\?|$)/.test(path)
      if (!isRead || !isInterruption(error) || options?.signal?.aborted) throw error
      await wait(pollIntervalMs)
      return super.json(...request)
    }
  }
}

const quietMs = 5000
/** The longest wait for the first response. It leaves time to type the password for `ssh`. */
const longestSilenceMs = 120_000

/**
 * Applies `--timeout` to a command's first request, and tells the user if it takes long. Even the shortest timeout leaves
 * the time to connect.
 * @throws {Error} if the daemon does not respond in time.
 */
export async function awaitDaemon(api: DaemonClient, timeoutMs: number): Promise<void> {
  const limitMs = Math.min(Math.max(timeoutMs, connectTimeoutMs), longestSilenceMs)
  const deadline = new AbortController()
  const timers = [
    setTimeout(() => console.error(`! waiting for the daemon at ${api.url}`), quietMs),
    setTimeout(
      () =>
        deadline.abort(
          new Error(
            `the daemon at ${api.url} has not responded in ${limitMs / 1000} s. Check its host and its firewall`,
          ),
        ),
      limitMs,
    ),
  ]
  await api.send('GET', '/_ping', { signal: deadline.signal }).finally(() => timers.forEach(clearTimeout))
}

/** A deployment's deadline. Until it expires, requests that fail during a daemon restart or election are retried. */
export class DeployTimeout {
  readonly #clock: Clock
  readonly #endMs: number

  constructor(clock: Clock, timeoutMs: number) {
    this.#clock = clock
    this.#endMs = clock.nowMs() + timeoutMs
  }

  get leftSeconds(): number {
    return Math.max(0, Math.ceil((this.#endMs - this.#clock.nowMs()) / 1000))
  }

  get isOver(): boolean {
    return this.leftSeconds === 0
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

/** Starts a deadline on the real clock. The default covers an election, or a restart of the daemon. */
export function startDeadline(timeoutMs = 60_000): DeployTimeout {
  return new DeployTimeout({ nowMs: () => performance.now(), sleep: (ms) => wait(ms) }, timeoutMs)
}
