import { asError } from '../../env/as-error.js'
import type { Env } from '../../env/env.js'
import { RefusedMessageError, type MemberId, type Message, type MessageOf } from '../core/index.js'
import { MalformedError } from './bytes.js'
import { PeerClose, type PeerConnection } from './connection.js'
import {
  pongFrame,
  readFrame,
  snapshotProgressFrame,
  snapshotResultFrame,
  type Frame,
  type Hello,
} from './frames.js'
import type { PeerNode } from './peer-identity.js'

/** A connection that is silent for this long is closed. A live peer sends pings far more often. */
const silenceMs = 10_000
const refusedText = 'refused a message between members of raft, and closed the connection'
/** While receiving a snapshot, report progress to the sender at least once per this many bytes. */
const progressBytes = 128 * 1024

export interface InboundHost {
  readonly id: MemberId
  /**
   * Checks that the connecting node may act as the Raft member it claims to be in its `hello` message. Returns the
   * reason for rejecting it, or undefined to accept it.
   */
  check(hello: Hello, node: PeerNode): { readonly code: number; readonly reason: string } | undefined
  /** Called when the peer's hello has been accepted. */
  onHello(inbound: Inbound, hello: Hello): void
  /** @throws {RefusedMessageError} */
  onMessages(messages: readonly Message[]): void
  onSnapshot(message: MessageOf<'snapshot'>, content: AsyncIterable<Uint8Array>): Promise<void>
  onClosed(inbound: Inbound): void
}

/** An incoming Raft connection from another member. */
export class Inbound {
  readonly node: PeerNode
  readonly #env: Env
  readonly #host: InboundHost
  readonly #connection: PeerConnection
  #hello: Hello | undefined
  #pieces: ChunkBuffer | undefined
  #cancelTimer: () => void = () => undefined
  #hasResponded = false
  #closed = false

  constructor(env: Env, host: InboundHost, connection: PeerConnection, node: PeerNode) {
    this.#env = env
    this.#host = host
    this.#connection = connection
    this.node = node
    this.#awaitMore()
    connection.onClose((_code, reason) => this.#ended(reason))
    connection.onMessage((data) => this.#take(data))
  }

  get hello(): Hello | undefined {
    return this.#hello
  }

  close(code: number, reason: string): void {
    this.#connection.close(code, reason)
    this.#ended(reason)
  }

  #ended(reason: string): void {
    if (this.#closed) return
    this.#closed = true
    this.#cancelTimer()
    this.#pieces?.fail(new Error(`the connection ended: ${reason}`))
    this.#host.onClosed(this)
  }

  #awaitMore(): void {
    this.#cancelTimer()
    this.#cancelTimer = this.#env.after(silenceMs, () => {
      // The sender is legitimately silent while it waits for us to process its snapshot.
      if (this.#pieces?.isSenderWaiting === true && !this.#hasResponded) this.#awaitMore()
      else this.close(PeerClose.Silent, 'nothing was heard')
    })
  }

  #take(data: Uint8Array): void {
    if (this.#closed) return
    this.#awaitMore()
    try {
      this.#receive(readFrame(data, { from: this.#hello?.from ?? '', to: this.#host.id }))
    } catch (error) {
      if (!(error instanceof MalformedError) && !(error instanceof RefusedMessageError)) throw error
      const { nodeId } = this.node
      this.#env.log.warn({ node: nodeId, member: this.#hello?.from, err: error }, refusedText)
      this.close(PeerClose.BadMessage, error.message)
    }
  }

  #receive(frame: Frame): void {
    if (this.#hello === undefined) {
      if (frame.kind !== 'hello') throw new MalformedError(`${frame.kind} before a hello`)
      this.#greeted(frame.hello)
      return
    }
    const isForSnapshot = this.#hello.carries === 'snapshot'
    if (frame.kind === 'ping') {
      this.#connection.send(pongFrame, () => undefined)
    } else if (frame.kind === 'messages' && !isForSnapshot) {
      this.#host.onMessages(frame.messages)
    } else if (frame.kind === 'snapshotHead' && isForSnapshot && this.#pieces === undefined) {
      this.#takeSnapshot(frame.message)
    } else if (frame.kind === 'snapshotPiece' && this.#pieces !== undefined) {
      this.#pieces.push(frame.data)
    } else if (frame.kind === 'snapshotEnd' && this.#pieces !== undefined) {
      this.#pieces.end()
    } else {
      throw new MalformedError(`unexpected ${frame.kind}`)
    }
  }

  #greeted(hello: Hello): void {
    const refusal = this.#host.check(hello, this.node)
    if (refusal !== undefined) {
      this.close(refusal.code, refusal.reason)
      return
    }
    this.#hello = hello
    this.#host.onHello(this, hello)
  }

  #takeSnapshot(message: MessageOf<'snapshot'>): void {
    const pieces = new ChunkBuffer((bytes) => {
      this.#awaitMore()
      this.#connection.send(snapshotProgressFrame(bytes), () => undefined)
    })
    this.#pieces = pieces
    this.#host.onSnapshot(message, pieces).then(
      () => this.#respond({}),
      (error: unknown) => this.#respond({ error: asError(error).message }),
    )
  }

  #respond(result: { readonly error?: string }): void {
    this.#hasResponded = true
    if (!this.#closed) this.#connection.send(snapshotResultFrame(result), () => undefined)
  }
}

/** Buffers snapshot chunks until they are consumed. The sender's flow control window limits the buffer's size. */
class ChunkBuffer implements AsyncIterable<Uint8Array> {
  readonly #onConsumed: (bytes: number) => void
  #waiting: Uint8Array[] = []
  #isComplete = false
  #error: Error | undefined
  #consumedBytes = 0
  #reportedBytes = 0
  #wake: () => void = () => undefined

  constructor(onConsumed: (bytes: number) => void) {
    this.#onConsumed = onConsumed
  }

  /**
   * Whether the snapshot's sender is waiting for us: either we have not processed all the chunks it sent, or it has
   * sent the whole snapshot.
   */
  get isSenderWaiting(): boolean {
    return this.#waiting.length > 0 || this.#isComplete
  }

  push(data: Uint8Array): void {
    this.#waiting.push(data)
    this.#wake()
  }

  end(): void {
    this.#isComplete = true
    this.#wake()
  }

  fail(error: Error): void {
    this.#error ??= error
    this.#wake()
  }

  async *[Symbol.asyncIterator](): AsyncGenerator<Uint8Array> {
    for (;;) {
      const piece = this.#waiting.shift()
      if (piece !== undefined) {
        yield piece
        this.#consumed(piece.byteLength)
      } else if (this.#isComplete) {
        return
      } else if (this.#error !== undefined) {
        throw this.#error
      } else {
        await new Promise<void>((resolve) => (this.#wake = resolve))
      }
    }
  }

  #consumed(bytes: number): void {
    this.#consumedBytes += bytes
    if (this.#consumedBytes - this.#reportedBytes < progressBytes && this.#waiting.length > 0) return
    this.#reportedBytes = this.#consumedBytes
    this.#onConsumed(this.#consumedBytes)
  }
}
