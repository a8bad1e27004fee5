import { sleep, type Env } from '../env/env.js'
import { SwarmError, clusterError, hasCode } from '../model/errors.js'
import { lostLeadershipText } from '../store/store.js'

export const noLeaderText =
  "The swarm does not have a leader. It's possible that too few managers are online. Make sure more than half of the managers are online."

/** How long a request waits for a leader. Behaviour: moby daemon/cluster, swarmRequestTimeout. */
const requestTimeoutMs = 20_000
/**
 * A swarm without a leader for longer than this will not have one soon: requests fail at once.
 * Behaviour: as moby/swarmkit manager/state/raft, which waits for ten of its ticks of a second.
 */
const leaderlessMs = 5000
/**
 * The same after this manager's start, when the others may be starting too. An early error does harm: Traefik drops the
 * routes of each service whose tasks it cannot list.
 */
const firstElectionMs = 15_000
const retryMs = 25

/**
 * Lets requests wait for a leader: what comes during an election is answered after it, and what comes when
 * there has been no leader for long fails at once.
 */
export class LeaderAccess {
  readonly #env: Env
  readonly #hasLeader: () => boolean
  readonly #waiting = new Set<(reason: unknown) => void>()
  /** Monotonic. From then on, requests no longer wait for a leader. */
  #giveUpMs: number
  #stopped = false

  /** @param hasLeader some member leads, as far as this one knows. */
  constructor(env: Env, hasLeader: () => boolean) {
    this.#env = env
    this.#hasLeader = hasLeader
    this.#giveUpMs = env.monotonicMs() + firstElectionMs
  }

  /** The leader may have changed. */
  onChange(hadLeader: boolean): void {
    if (hadLeader || this.#hasLeader()) this.#giveUpMs = this.#env.monotonicMs() + leaderlessMs
  }

  /**
   * Tries until `attempt` gives something, again when it says that nothing has happened.
   * @throws {SwarmError} Unknown when there is no leader, DeadlineExceeded after 20 s, Unavailable once this manager
   *   stops; what `attempt` throws.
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
          throw clusterError('Unknown', noLeaderText, { cause: error })
        }
        if (nowMs >= endMs) {
          throw clusterError('DeadlineExceeded', 'context deadline exceeded', { cause: error })
        }
      }
      await sleep(this.#env, retryMs)
    }
  }

  /** This manager stops: requests that wait for an answer fail now. */
  stop(): void {
    this.#stopped = true
    for (const reject of this.#waiting) reject(stoppedError())
  }

  #until<T>(endMs: number, answer: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      if (this.#stopped) reject(stoppedError())
      const cancel = this.#env.after(endMs - this.#env.monotonicMs(), () =>
        reject(clusterError('DeadlineExceeded', 'context deadline exceeded')),
      )
      this.#waiting.add(reject)
      answer.then(resolve, reject).finally(() => {
        this.#waiting.delete(reject)
        cancel()
      })
    })
  }
}

/** A write may have been done nevertheless. */
function stoppedError(): SwarmError {
  return new SwarmError(
    'Unavailable',
    'This node is not a swarm manager. It stopped being one before the request was answered.',
  )
}

const unreachedCodes: readonly string[] = ['ECONNREFUSED', 'EHOSTUNREACH', 'ENETUNREACH']

/**
 * Whether a call to the leader reached nobody, or nobody who leads. One whose connection broke, or that took
 * too long, may have been done.
 */
export function hasNotReachedLeader(error: unknown): boolean {
  if (!hasCode(error, 'Unavailable')) return false
  if (error.message.includes(noLeaderText) || error.message.includes('more than one redirect to leader'))
    return true
  const { code = '' } = (error.cause ?? {}) as NodeJS.ErrnoException
  return unreachedCodes.includes(code)
}

/**
 * For calls that may be made twice: a leader that lost its lead meanwhile says so in a way that makes the caller ask
 * again. The next leader answers.
 */
export async function repeatable<T>(answer: () => Promise<T>): Promise<T> {
  try {
    return await answer()
  } catch (error) {
    const texts = [noLeaderText, lostLeadershipText]
    const isLost = error instanceof SwarmError && texts.some((text) => error.message.includes(text))
    throw isLost ? clusterError('Unavailable', noLeaderText, { cause: error }) : error
  }
}
