import { asError } from '../../env/as-error.js'
import { backoffMs } from '../../env/backoff.js'
import type { Env } from '../../env/env.js'
import { hasErrno } from '../../env/expected-errors.js'
import type { Logger } from '../../env/log.js'
import type { Member, Message } from '../core/index.js'
import { MalformedError } from './bytes.js'
import { PeerClose, type PeerConnection } from './connection.js'
import { connectTo, type Dial } from './dialing.js'
import { helloFrame, messagesFrame, pingFrame, readFrame, transportVersion } from './frames.js'

/** Limits the bytes buffered in the connection. Further appends wait in our queue, where heartbeats overtake them. */
const windowBytes = 512 * 1024
/**
 * If the send queue grows beyond this, the peer cannot keep up. Its queued appends are dropped, and Raft goes back to
 * probing it.
 */
const maxQueuedBytes = 4 * 1024 * 1024
/** Beyond this many queued messages, the oldest are dropped, because newer ones supersede them. */
const maxQueuedMessages = 256
const pingPeriodMs = 1000
/** A peer that is silent for this long counts as down. TCP would take much longer to notice. */
const silenceMs = 3000
const reconnectBackoff = { firstMs: 50, maxMs: 1000 }

export interface PeerHost {
  readonly id: string
  /** Returns this member's `Member.context`: the string that encodes its node ID and address. */
  readonly context: () => string
  readonly dial: Dial
  /** Called when messages to the peer may have been lost. */
  readonly onUnreachable: (id: string) => void
  /** Called when the member's host refuses the connection. */
  readonly onGone: (id: string) => void
  /** Called when the peer reports that this member was removed. */
  readonly onRemoved: () => void
}

/**
 * The outgoing connection to one other member. It opens on the first message, stays open, and reconnects if it breaks.
 * Only this side sends messages on it; the peer has its own connection.
 */
export class Peer {
  readonly #env: Env
  readonly #log: Logger
  readonly #host: PeerHost
  #member: Member
  #connection: PeerConnection | undefined
  #isDialing = false
  #cancelBackoff: (() => void) | undefined
  #failures = 0
  #queue: Message[] = []
  #queuedBytes = 0
  /** Bytes passed to the connection but not yet written to the network. */
  #unsentBytes = 0
  #flushScheduled = false
  #lastHeardMs = 0
  #cancelPing: (() => void) | undefined
  #stopped = false

  constructor(env: Env, host: PeerHost, member: Member) {
    this.#env = env
    this.#host = host
    this.#member = member
    this.#log = env.log.child({ raftMember: host.id, to: member.id })
  }

  /**
   * Updates the peer's member record. If the peer is disconnected and has a new address, cancels the reconnect backoff.
   */
  update(member: Member): void {
    const moved = member.context !== this.#member.context
    this.#member = member
    if (!moved || this.#connection !== undefined) return
    this.retryNow()
  }

  /** Cancels the reconnect backoff, because the member is probably reachable again. */
  retryNow(): void {
    this.#cancelBackoff?.()
    this.#cancelBackoff = undefined
    this.#failures = 0
  }

  /** Queues messages without blocking. Drops those that it cannot send, and reports the member as unreachable. */
  send(messages: readonly Message[]): void {
    if (this.#stopped || this.#cancelBackoff !== undefined) return
    for (const message of messages) {
      this.#queue.push(message)
      this.#queuedBytes += payloadBytes(message)
    }
    if (this.#queuedBytes > maxQueuedBytes) this.#dropAppends()
    for (const dropped of this.#queue.splice(0, this.#queue.length - maxQueuedMessages))
      this.#queuedBytes -= payloadBytes(dropped)
    this.#scheduleFlush()
  }

  stop(): void {
    this.#stopped = true
    this.#clearQueue()
    this.#cancelBackoff?.()
    this.#cancelPing?.()
    this.#connection?.close(PeerClose.GoingAway, 'this member stops')
    this.#connection = undefined
  }

  #dropAppends(): void {
    this.#queue = this.#queue.filter((message) => message.type !== 'append')
    this.#queuedBytes = 0
    this.#log.debug({}, 'the member is slow; dropped the messages queued for it')
    queueMicrotask(() => this.#host.onUnreachable(this.#member.id))
  }

  #clearQueue(): void {
    this.#queue = []
    this.#queuedBytes = 0
  }

  /** Flushes in a microtask, so that messages queued together share one frame. */
  #scheduleFlush(): void {
    if (this.#flushScheduled) return
    this.#flushScheduled = true
    queueMicrotask(() => {
      this.#flushScheduled = false
      this.#flush()
    })
  }

  #flush(): void {
    if (this.#stopped || this.#queue.length === 0) return
    const connection = this.#connection
    if (connection === undefined) {
      this.#connect()
      return
    }
    const batch: Message[] = []
    const rest: Message[] = []
    let bytes = this.#unsentBytes
    for (const message of this.#queue) {
      // Raft append messages are sent in order, but other messages, such as heartbeats, may jump ahead of them.
      if (message.type === 'append' && (rest.length > 0 || bytes >= windowBytes)) {
        rest.push(message)
        continue
      }
      batch.push(message)
      const size = payloadBytes(message)
      bytes += size
      this.#queuedBytes -= size
    }
    this.#queue = rest
    if (batch.length > 0) this.#transmit(connection, messagesFrame(batch))
  }

  #transmit(connection: PeerConnection, frame: Uint8Array): void {
    this.#unsentBytes += frame.byteLength
    connection.send(frame, () => {
      if (this.#connection !== connection) return
      this.#unsentBytes -= frame.byteLength
      if (this.#queue.length > 0) this.#scheduleFlush()
    })
  }

  #connect(): void {
    if (this.#isDialing) return
    this.#isDialing = true
    connectTo(this.#env, this.#host.dial, this.#member).then(
      (connection) => {
        this.#isDialing = false
        if (this.#stopped) connection.close(PeerClose.GoingAway, 'this member stops')
        else this.#opened(connection)
      },
      (error: unknown) => {
        this.#isDialing = false
        const err = asError(error).message
        this.#log.debug({ err }, 'no connection to the member')
        this.#lost()
        // A refused connection means that the host is up, but the process is not.
        if (hasErrno(error, 'ECONNREFUSED') && !this.#stopped) this.#host.onGone(this.#member.id)
      },
    )
  }

  #opened(connection: PeerConnection): void {
    this.#connection = connection
    this.#unsentBytes = 0
    this.#lastHeardMs = this.#env.monotonicMs()
    const { id, context } = this.#host
    const hello = { version: transportVersion, from: id, to: this.#member.id, context: context() }
    connection.onMessage((data) => this.#heard(connection, data))
    connection.onClose((code, reason) => this.#closed(connection, code, reason))
    if (this.#connection !== connection) return
    this.#transmit(connection, helloFrame({ ...hello, carries: 'messages' }))
    this.#schedulePing(connection)
    this.#flush()
  }

  #heard(connection: PeerConnection, data: Uint8Array): void {
    try {
      const { kind } = readFrame(data, { from: this.#member.id, to: this.#host.id })
      if (kind !== 'pong') throw new MalformedError(`unexpected ${kind}`)
      this.#lastHeardMs = this.#env.monotonicMs()
      this.#failures = 0
    } catch (error) {
      if (!(error instanceof MalformedError)) throw error
      connection.close(PeerClose.BadMessage, error.message)
    }
  }

  #schedulePing(connection: PeerConnection): void {
    connection.send(pingFrame, () => undefined)
    this.#cancelPing = this.#env.after(pingPeriodMs, () => {
      if (this.#connection !== connection) return
      if (this.#env.monotonicMs() - this.#lastHeardMs >= silenceMs) {
        connection.close(PeerClose.Silent, 'no answer')
        // Do not wait for the close handshake, which a dead peer never completes.
        this.#closed(connection, PeerClose.Silent, 'no answer')
        return
      }
      this.#schedulePing(connection)
    })
  }

  #closed(connection: PeerConnection, code: number, reason: string): void {
    if (this.#connection !== connection) return
    this.#connection = undefined
    this.#cancelPing?.()
    this.#log.debug({ code, reason }, 'the connection to the member ended')
    if (code === PeerClose.Removed) this.#host.onRemoved()
    if (this.#stopped) return
    this.#lost()
    // Redial right away: a refused connection means that the peer's process has died. If that peer was the leader, Raft
    // can then start an election much sooner.
    if (code === PeerClose.Broken) this.#reconnect()
  }

  #reconnect(): void {
    this.#cancelBackoff?.()
    this.#cancelBackoff = this.#env.after(reconnectBackoff.firstMs / 2, () => {
      this.#cancelBackoff = undefined
      this.#connect()
    })
  }

  /** Drops the queue and starts the reconnect backoff. Notifies Raft, so that it resends the lost entries. */
  #lost(): void {
    this.#clearQueue()
    if (this.#stopped) return
    const halfMs = backoffMs(reconnectBackoff, ++this.#failures) / 2
    const delayMs = halfMs + this.#env.randomInt(Math.ceil(halfMs))
    this.#cancelBackoff = this.#env.after(delayMs, () => (this.#cancelBackoff = undefined))
    this.#host.onUnreachable(this.#member.id)
  }
}

function payloadBytes(message: Message): number {
  if (message.type !== 'append') return 0
  return message.entries.reduce((sum, { data }) => sum + data.byteLength + 32, 0)
}
