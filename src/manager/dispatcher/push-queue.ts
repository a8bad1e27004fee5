import type { Env } from '../../env/env.js'
import type { TryKey } from '../../env/error-boundary.js'
import { inSlices, ownTurn } from '../../env/turns.js'
import type { SessionMessage } from '../../wire/index.js'
import type { Session } from './session.js'

/** The callbacks that the queue needs from the dispatcher. */
export interface PushSource {
  /** Isolates errors by node ID, so that a failure for one node does not stop the messages to others. */
  readonly tryKey: TryKey
  /** Builds the `session` message, which tells a node about itself and the managers. Undefined for a removed node. */
  sessionMessage(session: Session): (SessionMessage & { readonly type: 'session' }) | undefined
  /** Called after the first message has been sent on a session. */
  onOpened(nodeId: string): void
}

/**
 * After each round of messages, the queue pauses for this long per session in that round, up to `maxRestMs`. When
 * thousands of tasks are starting, the pause lets assignments accumulate into one message per node, which saves work
 * for both the manager and the agents. For comparison, Docker waits 100 ms before each message.
 */
const restMsPerMessage = 1
const maxRestMs = 100

/**
 * Queues the agent sessions that have updates waiting, and sends the updates in rounds. In each round, a node gets at
 * most one message of each type.
 */
export class PushQueue {
  readonly #env: Env
  readonly #source: PushSource
  readonly #toPush = new Set<Session>()
  /** Sessions that must be sent a `session` message before any other pending update. */
  readonly #needSession = new Set<Session>()
  #isScheduled = false
  /** When the pause between two rounds of messages to the agents ends, on the monotonic clock. */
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
    await inSlices(this.#env, sessions, (session) =>
      this.#source.tryKey(session.nodeId, () => {
        if (this.#needSession.has(session)) this.#sendSession(session)
        this.#needSession.delete(session)
        session.pushChanges()
      }),
    )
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
