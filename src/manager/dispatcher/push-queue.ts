import type { Env } from '../../env/env.js'
import { inSlices, ownTurn } from '../../env/turns.js'
import type { SessionMessage } from '../../wire/index.js'
import type { Session } from './session.js'

/** What the queue asks of the dispatcher. */
export interface PushSource {
  /** What the node is told of itself and of the managers; undefined where the node is gone. */
  sessionMessage(session: Session): (SessionMessage & { readonly type: 'session' }) | undefined
  /** The session has had its first message. */
  onOpened(nodeId: string): void
}

/**
 * Rest after a round of messages, for each of them and at most: while thousands of tasks start, each commit brings many
 * nodes one task. Sent together, they cost both sides a fraction. Docker waits 100 ms before each message.
 */
const restMsPerMessage = 1
const maxRestMs = 100

/** Sessions with something to send. All that one round brings for a node is one message of each kind. */
export class PushQueue {
  readonly #env: Env
  readonly #source: PushSource
  readonly #toPush = new Set<Session>()
  /** Those that hear of themselves and the managers first. */
  readonly #toTell = new Set<Session>()
  #isScheduled = false
  /** Monotonic. */
  #restUntilMs = 0

  constructor(env: Env, source: PushSource) {
    this.#env = env
    this.#source = source
  }

  /** The node's assignments or network tables may have changed. */
  push(session: Session): void {
    this.#toPush.add(session)
    this.#schedule()
  }

  /** What the `session` message says has changed, or the session is new. */
  tell(session: Session): void {
    this.#toTell.add(session)
    this.push(session)
  }

  delete(session: Session): void {
    this.#toPush.delete(session)
    this.#toTell.delete(session)
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    const restMs = this.#restUntilMs - this.#env.monotonicMs()
    if (restMs > 0) this.#env.after(restMs, () => void this.#pushAll())
    else void this.#pushAll()
  }

  async #pushAll(): Promise<void> {
    await ownTurn(this.#env)
    const sessions = [...this.#toPush]
    this.#toPush.clear()
    await inSlices(this.#env, sessions, (session) => {
      if (this.#toTell.delete(session)) this.#tell(session)
      session.pushChanges()
    })
    this.#restUntilMs = this.#env.monotonicMs() + Math.min(sessions.length * restMsPerMessage, maxRestMs)
    this.#isScheduled = false
    if (this.#toPush.size > 0) this.#schedule()
  }

  /** The first message of a session opens it; whatever else is sent comes after it. */
  #tell(session: Session): void {
    const message = this.#source.sessionMessage(session)
    if (message === undefined) return
    session.send(message)
    if (session.isOpen) return
    session.isOpen = true
    this.#source.onOpened(session.nodeId)
  }
}
