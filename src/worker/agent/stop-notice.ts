import { inTime } from '../../env/deadline.js'
import type { Env } from '../../env/env.js'
import type { StopScope } from '../../model/node-absence.js'
import type { SessionClient } from './session-client.js'

/** How long shutdown waits for the leader's acknowledgement. Long enough for an election. */
const timeoutMs = 2000

/** Notifies the leader that this daemon is stopping, and repeats the notice until a leader has committed it. */
export class StopNotice {
  readonly #session: SessionClient
  readonly #scope: StopScope
  #onAcknowledged: () => void = () => undefined

  constructor(session: SessionClient, scope: StopScope) {
    this.#session = session
    this.#scope = scope
  }

  /** Tells the leader that this daemon is stopping. Resolves when the leader acknowledges, or after a timeout. */
  async deliver(env: Env): Promise<void> {
    const acknowledged = new Promise<true>((resolve) => (this.#onAcknowledged = () => resolve(true)))
    this.send()
    if ((await inTime(env, timeoutMs, acknowledged)) === undefined)
      env.log.info({}, 'no leader has confirmed that this node stops')
  }

  /** Tells the leader that this daemon is stopping. Call it again for each new session. */
  send(): void {
    this.#session.send({ type: 'stopping', scope: this.#scope })
  }

  acknowledged(): void {
    this.#onAcknowledged()
  }
}
