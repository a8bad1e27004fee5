import type { Env } from '../../env/env.js'
import { CloseCode } from '../../wire/index.js'
import type { Session } from './session.js'

const checkEveryMs = 1000
/** Move only a tenth of the sessions to followers at a time, so that agents do not all reconnect at once. */
const redirectOneIn = 10
/** How long to wait before asking a node again to switch to a follower. It may have reconnected to the leader. */
const redirectAgainMs = 10_000

/**
 * Asks agents that are connected directly to the leader to reconnect through a follower, which relays their session.
 * This speeds up failover when a node dies at the same time as the leader: the follower sees the node's connection drop
 * and tells the new leader, which can then reschedule the node's tasks sooner.
 */
export class DirectSessions {
  readonly #env: Env
  readonly #hasRelays: () => boolean
  readonly #sessions = new Set<Session>()
  /** When each node was last asked to reconnect to another manager, in monotonic time. */
  readonly #redirected = new Map<string, number>()
  /** Cancels the timer that periodically moves sessions to followers. Undefined while there are no sessions. */
  #cancelCheck: (() => void) | undefined

  /** @param hasRelays whether another manager can accept sessions. */
  constructor(env: Env, hasRelays: () => boolean) {
    this.#env = env
    this.#hasRelays = hasRelays
  }

  add(session: Session): void {
    this.#sessions.add(session)
    this.#cancelCheck ??= this.#scheduleCheck()
  }

  delete(session: Session): void {
    this.#sessions.delete(session)
  }

  stop(): void {
    this.#cancelCheck?.()
  }

  #scheduleCheck(): () => void {
    return this.#env.after(checkEveryMs, () => {
      this.#cancelCheck = this.#sessions.size > 0 ? this.#scheduleCheck() : undefined
      if (this.#hasRelays()) this.#redirectSome()
    })
  }

  #redirectSome(): void {
    const nowMs = this.#env.monotonicMs()
    for (const [nodeId, atMs] of this.#redirected)
      if (nowMs - atMs > redirectAgainMs) this.#redirected.delete(nodeId)
    const movable = [...this.#sessions].filter(
      ({ nodeId, isOpen }) => isOpen && !this.#redirected.has(nodeId),
    )
    for (const session of movable.slice(0, Math.ceil(movable.length / redirectOneIn))) {
      this.#redirected.set(session.nodeId, nowMs)
      session.close(CloseCode.Elsewhere, 'another manager has more time for this node')
    }
  }
}
