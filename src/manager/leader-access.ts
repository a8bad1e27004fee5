import { sleep, type Env } from '../env/env.js'
import { SwarmError, clusterError, hasCode, hasReason } from '../model/errors.js'

const noLeaderText =
  "The swarm does not have a leader. It's possible that too few managers are online. Make sure more than half of the managers are online."

/** @param code Unavailable if a caller may try again, or try another manager. Docker's clients get Unknown. */
export function noLeaderError(code: 'Unavailable' | 'Unknown', options?: ErrorOptions): SwarmError {
  return clusterError(code, noLeaderText, { ...options, details: { reason: 'no-leader' } })
}

/** How long a request waits for a leader. Behaviour: moby daemon/cluster, swarmRequestTimeout. */
const requestTimeoutMs = 20_000
/**
 * After this long without a leader, requests fail immediately, because an election is unlikely to succeed soon.
 * Behaviour: moby/swarmkit manager/state/raft, which waits for ten ticks of one second.
 */
const leaderlessMs = 5000
/**
 * Used instead of `leaderlessMs` just after this manager starts, because the other managers may still be starting.
 * Failing requests too early does harm: Traefik drops the routes of any service whose tasks it cannot list.
 */
const firstElectionMs = 15_000
const retryMs = 25

/** Makes requests wait for a leader during an election. After a long time without a leader, they fail at once. */
export class LeaderAccess {
  readonly #env: Env
  readonly #hasLeader: () => boolean
  readonly #waiting = new Set<(reason: unknown) => void>()
  /** Monotonic time after which requests no longer wait for a leader. */
  #giveUpMs: number
  #stopped = false

  /** @param hasLeader whether this manager currently knows a leader. */
  constructor(env: Env, hasLeader: () => boolean) {
    this.#env = env
    this.#hasLeader = hasLeader
    this.#giveUpMs = env.monotonicMs() + firstElectionMs
  }

  /** Must be called whenever the leader may have changed. */
  onChange(hadLeader: boolean): void {
    if (hadLeader || this.#hasLeader()) this.#giveUpMs = this.#env.monotonicMs() + leaderlessMs
  }

  /**
   * Runs `attempt`, and retries it on errors for which `hasNotHappened` returns true, meaning that it had no effect.
   * @throws {SwarmError} Unknown if there is no leader; DeadlineExceeded after `requestTimeoutMs`; Unavailable once
   * this manager stops; any other error from `attempt`.
   */
  async persist<T>(attempt: () => Promise<T>, hasNotHappened: (error: unknown) => boolean): Promise<T> {
    const endMs = this.#env.monotonicMs() + requestTimeoutMs
    for (;;) {
      try {
        return await this.#until(endMs, attempt())
      } catch (error) {
        if (!hasNotHappened(error)) throw error
        this.onChange(false)
        const nowMs = this.#env.monotonicMs()
        if (nowMs > this.#giveUpMs) {
          throw noLeaderError('Unknown', { cause: error })
        }
        if (nowMs >= endMs) {
          throw clusterError('DeadlineExceeded', 'context deadline exceeded', { cause: error })
        }
      }
      await sleep(this.#env, retryMs)
    }
  }

  /** Fails all requests that wait for a response, because this manager is stopping. */
  stop(): void {
    this.#stopped = true
    for (const reject of this.#waiting) reject(stoppedError())
  }

  #until<T>(endMs: number, response: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#stopped) reject(stoppedError())
      const cancel = this.#env.after(endMs - this.#env.monotonicMs(), () =>
        reject(clusterError('DeadlineExceeded', 'context deadline exceeded')),
      )
      this.#waiting.add(reject)
      response.then(resolve, reject).finally(() => {
        this.#waiting.delete(reject)
        cancel()
      })
    })
  }
}

/** The error for a request that a stopping manager abandons. Its write may still have been committed. */
function stoppedError(): SwarmError {
  return new SwarmError(
    'Unavailable',
    'This node is not a swarm manager. It stopped being one before the request was answered.',
  )
}

const unreachedCodes: readonly string[] = ['ECONNREFUSED', 'EHOSTUNREACH', 'ENETUNREACH']

/** True only if the error proves that the call never reached the leader. A timeout or a broken connection does not. */
export function hasNotReachedLeader(error: unknown): boolean {
  if (!hasCode(error, 'Unavailable')) return false
  if (hasReason(error, 'no-leader')) return true
  const { code = '' } = (error.cause ?? {}) as NodeJS.ErrnoException
  return unreachedCodes.includes(code)
}

/** Runs an idempotent call. If leadership is lost meanwhile, throws a "no leader" error so that the caller retries. */
export async function repeatable<T>(call: () => Promise<T>): Promise<T> {
  try {
    return await call()
  } catch (error) {
    const isLost = hasReason(error, 'no-leader') || hasReason(error, 'lost-leadership')
    throw isLost ? noLeaderError('Unavailable', { cause: error }) : error
  }
}
