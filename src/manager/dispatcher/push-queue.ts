import type { Env } from '../../env/env.js'
import { inSlices, ownTurn } from '../../env/turns.js'
import type { SessionMessage } from '../../wire/index.js'
import type { Session } from './session.js'

/** The callbacks that the queue needs from the dispatcher. */
export interface PushSource {
  /** Builds the message that describes the node and the managers. Undefined if the node was removed. */
  sessionMessage(session: Session): (SessionMessage & { readonly type: 'session' }) | undefined
  /** Called after the first message has been sent on a session. */
  onOpened(nodeId: string): void
}

/**
 * After each round of messages, the queue pauses this long per message sent. While thousands of tasks start, the pause
 * batches several assignments into one message per node, which is much cheaper for both sides. Docker waits 100 ms
 * before each message.
 */
const restMsPerMessage = 1
const maxRestMs = 100

/** Sessions with pending messages. Each round sends a node at most one message of each kind. */
export class PushQueue {
  readonly #env: Env
  readonly #source: PushSource
  readonly #toPush = new Set<Session>()
  /** Sessions that need a `session` message before their other changes. */
  readonly #needSession = new Set<Session>()
  #isScheduled = false
  /** The earliest monotonic time at which the next round of messages may be sent. */
  #restUntilMs = 0

  constructor(env: Env, source: PushSource) {
    this.#env = env
    this.#source = source
  }

  /** Queues a session whose assignments or network tables may have changed. */
  push(session: Session): void {
    this.#toPush.add(session)
    this.#schedule()
  }

  /** Queues a `session` message, because the session is new or the message's content has changed. */
  pushSession(session: Session): void {
    this.#needSession.add(session)
    this.push(session)
  }

  delete(session: Session): void {
    this.#toPush.delete(session)
    this.#needSession.delete(session)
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
      if (this.#needSession.delete(session)) this.#sendSession(session)
      session.pushChanges()
    })
    this.#restUntilMs = this.#env.monotonicMs() + Math.min(sessions.length * restMsPerMessage, maxRestMs)
    this.#isScheduled = false
    if (this.#toPush.size > 0) this.#schedule()
  }

  /** Sends the `session` message. The first one opens the session, and precedes all other messages. */
  #sendSession(session: Session): void {
    const message = this.#source.sessionMessage(session)
    if (message === undefined) return
    session.send(message)
    if (session.isOpen) return
    session.isOpen = true
    this.#source.onOpened(session.nodeId)
  }
}
