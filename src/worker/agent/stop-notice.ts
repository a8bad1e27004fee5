import { inTime } from '../../env/deadline.js'
import type { Env } from '../../env/env.js'
import type { StopScope } from '../../model/node-absence.js'
import type { SessionClient } from './session-client.js'

/** Long enough for an election. Without a leader, a stop takes this much longer. */
const timeoutMs = 2000

/** Tells the leader that this daemon stops, until one has committed it. */
export class StopNotice {
  readonly #session: SessionClient
  readonly #scope: StopScope
  #onAcknowledged: () => void = () => undefined

  constructor(session: SessionClient, scope: StopScope) {
    this.#session = session
    this.#scope = scope
  }

  /** Resolves after the acknowledgement, or after a timeout. */
  async deliver(env: Env): Promise<void> {
    const acknowledged = new Promise<true>((resolve) => (this.#onAcknowledged = () => resolve(true)))
    this.send()
    if ((await inTime(env, timeoutMs, acknowledged)) === undefined)
      env.log.info({}, 'no leader has confirmed that this node stops')
  }

  /** Each new session needs the notice again. */
  send(): void {
    this.#session.send({ type: 'stopping', scope: this.#scope })
  }

  acknowledged(): void {
    this.#onAcknowledged()
  }
}
