import { addAbortSignal, Readable, type Duplex } from 'node:stream'
import type { Env } from '../../env/env.js'
import { kilobytes, type CallStreams } from './call.js'

/** The types of frames. A frame is its type (1 byte), the length of its payload (4 bytes, big-endian), and the payload. */
export const FrameType = {
  /** JSON: the head, the request or the reply of a call. */
  Message: 1,
  /** A chunk of a stream. */
  Chunk: 2,
  /** The end of a complete stream. It has no payload. */
  End: 3,
  /** JSON: an error, in place of a reply or of the rest of a stream. */
  Failure: 4,
} as const

export interface CallFrame {
  readonly type: number
  readonly payload: Buffer
}

export const jsonFrame = (type: number, value: unknown): CallFrame => ({
  type,
  payload: Buffer.from(JSON.stringify(value)),
})

/** A `Failure` frame that the peer has sent. */
export class PeerFailure extends Error {
  readonly payload: Buffer

  constructor(payload: Buffer) {
    super('the peer has sent an error')
    this.payload = payload
  }
}

/** Reused as the reason of aborts, because `abort()` without a reason captures a stack trace. */
export const callEnded = new Error('the call has ended')

const headerBytes = 5
const defaultChunkBytes = 256 * kilobytes
export const maxFailureBytes = 64 * kilobytes
/** A channel yields to the event loop after this many reads, so that a flood of tiny frames cannot block it. */
const readsPerTurn = 64

/** Reads and writes the frames of calls on one connection. Any fault closes only that connection. */
export class CallChannel {
  readonly #env: Env
  readonly #connection: Duplex
  readonly #received: AsyncIterator<Buffer, undefined>
  readonly #closed = new AbortController()
  #unread: Buffer = Buffer.alloc(0)
  /** The header of the next frame. Reading it ahead lets an idle channel notice that the peer has hung up. */
  #header: Promise<Buffer>
  #reads = 0

  constructor(env: Env, connection: Duplex) {
    this.#env = env
    this.#connection = connection
    this.#received = connection[Symbol.asyncIterator]()
    connection.on('error', (error) => this.close(error))
    this.#header = this.#readAhead()
  }

  /** Aborts when the channel closes, with the cause as its reason. */
  get closed(): AbortSignal {
    return this.#closed.signal
  }

  close(reason: unknown): void {
    this.#closed.abort(reason)
    this.#connection.destroy()
  }

  /**
   * Reads the next frame.
   * @param type the expected type. `End` may come in place of a `Chunk`.
   * @param mayFail whether a `Failure` may come in its place.
   * @throws the reason why the channel is closed. A frame of another type, or with more than `maxBytes`, closes it.
   */
  async read(type: number, maxBytes: number, mayFail = false): Promise<CallFrame> {
    const header = await this.#header
    const found = header.readUInt8(0)
    const length = header.readUInt32BE(1)
    const isFailure = mayFail && found === FrameType.Failure
    if (found !== type && !isFailure && !(found === FrameType.End && type === FrameType.Chunk))
      this.close(new Error('it does not follow the protocol'))
    else if (found === FrameType.Chunk && length === 0) this.close(new Error('it sends empty chunks'))
    else if (length > (isFailure ? maxFailureBytes : maxBytes))
      this.close(new Error('its message is too long'))
    const payload = await this.#take(length)
    this.#header = this.#readAhead()
    return { type: found, payload }
  }

  /** Writes frames. Resolves when the connection has taken them, or has closed. */
  write(...frames: readonly CallFrame[]): Promise<void> {
    const connection = this.#connection
    return new Promise((resolve) => {
      connection.cork()
      for (const [at, { type, payload }] of frames.entries()) {
        const header = Buffer.allocUnsafe(headerBytes)
        header.writeUInt8(type, 0)
        header.writeUInt32BE(payload.length, 1)
        connection.write(header)
        connection.write(payload, () => at === frames.length - 1 && resolve())
      }
      connection.uncork()
    })
  }

  /** Closes the channel unless `step` ends within `limitMs`. */
  async within<T>(limitMs: number, step: Promise<T>): Promise<T> {
    if (limitMs === Infinity) return step
    const cancel = this.#env.after(limitMs, () =>
      this.close(new Error(`the connection stood still for ${limitMs / 1000} s`)),
    )
    return step.finally(cancel)
  }

  /**
   * Sends a stream at the pace of the peer, until the stream ends or the channel closes, which destroys a `Readable`.
   * @throws the error of `source`.
   */
  async send(
    source: AsyncIterable<Buffer>,
    { stallMs, chunkBytes = defaultChunkBytes }: CallStreams,
    onChunk?: () => void,
  ): Promise<void> {
    if (source instanceof Readable) addAbortSignal(this.closed, source)
    for await (const chunk of source) {
      for (let at = 0; at < chunk.length; at += chunkBytes) {
        const payload = chunk.subarray(at, at + chunkBytes)
        await this.within(stallMs, this.write({ type: FrameType.Chunk, payload }))
        if (this.closed.aborted) return
      }
      onChunk?.()
    }
    await this.within(stallMs, this.write({ type: FrameType.End, payload: Buffer.alloc(0) }))
  }

  /**
   * Returns the stream that the peer sends. It ends only after the peer's `End`, so a stream that is cut off fails.
   * @param toError converts a `PeerFailure`, or the reason why the channel closed, to the stream's error.
   */
  receive(
    { stallMs, chunkBytes = defaultChunkBytes }: CallStreams,
    toError: (cause: unknown) => Error,
  ): Readable {
    const stream = new Readable({
      objectMode: true,
      highWaterMark: 1,
      read: () => {
        this.within(stallMs, this.read(FrameType.Chunk, chunkBytes, true)).then(
          ({ type, payload }) => {
            if (type === FrameType.Failure) stream.destroy(toError(new PeerFailure(payload)))
            else stream.push(type === FrameType.End ? null : payload)
          },
          (error: unknown) => stream.destroy(toError(error)),
        )
      },
    })
    // An error in a stream that nobody reads must not end the process. A reader still sees it.
    return stream.on('error', () => undefined)
  }

  #readAhead(): Promise<Buffer> {
    const header = this.#take(headerBytes)
    header.catch(() => undefined)
    return header
  }

  /** Copies into one buffer as the bytes arrive, because a list of tiny pieces would take far more memory. */
  async #take(length: number): Promise<Buffer> {
    await this.#pace()
    if (this.#unread.length >= length) {
      const taken = this.#unread.subarray(0, length)
      this.#unread = this.#unread.subarray(length)
      return taken
    }
    const taken = Buffer.allocUnsafe(length)
    for (let filled = this.#unread.copy(taken); filled < length;) {
      const piece = await this.#nextPiece()
      const copied = piece.copy(taken, filled)
      filled += copied
      this.#unread = piece.subarray(copied)
    }
    return taken
  }

  async #nextPiece(): Promise<Buffer> {
    await this.#pace()
    const { value } = await this.#received.next().catch((error: unknown) => {
      this.close(error)
      throw this.closed.reason
    })
    if (value !== undefined) return value
    this.close(new Error('the connection was interrupted'))
    throw this.closed.reason
  }

  async #pace(): Promise<void> {
    if (++this.#reads % readsPerTurn === 0) await new Promise<void>((resolve) => this.#env.defer(resolve))
    this.closed.throwIfAborted()
  }
}
