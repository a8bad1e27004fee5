import type { IncomingMessage, ServerResponse } from 'node:http'
import { Socket } from 'node:net'
import { Duplex } from 'node:stream'

/**
 * The most bytes that the HTTP parser gets at once. The parser cannot be interrupted, and even this many bytes may hold
 * hundreds of requests.
 */
const sliceBytes = 16 * 1024
/** After this many bytes, a connection waits for the next turn of the event loop. */
const maxBytesPerTurn = 4 * sliceBytes

type Written = (error?: Error | null) => void

/**
 * Wraps a client's connection for an HTTP server, and passes on the client's bytes in small slices. Node.js would
 * otherwise parse megabytes of tiny requests or chunks from one connection in a single turn of the event loop.
 */
export class PacedSocket extends Duplex {
  readonly socket: Socket
  readonly #awaitedResponse: () => ServerResponse | undefined
  #unpausedBytes = 0

  /**
   * @param awaitedResponse returns the last response that the client still expects after it has stopped writing. The
   * server is told of the half-close only after that response, because it would otherwise close the connection.
   */
  constructor(socket: Socket, awaitedResponse: () => ServerResponse | undefined) {
    // Never read ahead of the server, so that at most one slice waits here.
    super({ readableHighWaterMark: 0, decodeStrings: false })
    this.socket = socket
    this.#awaitedResponse = awaitedResponse
    socket.on('data', (chunk: Buffer) => this.#passOn(chunk))
    socket.on('end', () => this.#passOnEnd())
    socket.on('timeout', () => this.emit('timeout'))
    socket.on('error', (error) => this.destroy(error))
    socket.on('close', () => this.destroy())
  }

  /** The server calls this to close idle connections. */
  setTimeout(timeoutMs: number): void {
    // A connection in memory has no timeout.
    if (this.socket instanceof Socket) this.socket.setTimeout(timeoutMs)
  }

  /** The server calls this after a response with `Connection: close`. */
  destroySoon(): void {
    this.end(() => this.destroy())
  }

  override _read(): void {
    if (this.socket.readableEnded) setImmediate(() => this.#passOnEnd())
    else if (this.#unpausedBytes < maxBytesPerTurn) this.socket.resume()
    else {
      this.#unpausedBytes = 0
      setImmediate(() => this.socket.resume())
    }
  }

  override _writev(chunks: { chunk: Buffer | string; encoding: BufferEncoding }[], written: Written): void {
    this.socket.cork()
    for (const [index, { chunk, encoding }] of chunks.entries())
      this.socket.write(chunk, encoding, index === chunks.length - 1 ? written : undefined)
    this.socket.uncork()
  }

  override _final(ended: Written): void {
    this.socket.end(ended)
  }

  override _destroy(error: Error | null, destroyed: (error: Error | null) => void): void {
    this.socket.destroy()
    destroyed(error)
  }

  #passOn(chunk: Buffer): void {
    if (this.destroyed) return
    const slice = chunk.subarray(0, sliceBytes)
    this.#unpausedBytes += slice.length
    if (slice.length < chunk.length || this.#unpausedBytes >= maxBytesPerTurn) this.socket.pause()
    if (slice.length < chunk.length) this.socket.unshift(chunk.subarray(sliceBytes))
    if (!this.push(slice)) this.socket.pause()
  }

  #passOnEnd(): void {
    // The server has yet to parse the last slice. It calls `_read` when it does.
    if (this.readableLength > 0) return
    const response = this.#awaitedResponse()
    // A request that is still incomplete was cut off, and the server must refuse it.
    if (response?.req.complete === true) response.once('close', () => this.#passOnEnd())
    else this.push(null)
  }
}

/** Returns the socket that a request arrived on. Use it to identify the client: `request.socket` may be a wrapper. */
export function getSocket({ socket }: Pick<IncomingMessage, 'socket'>): Socket {
  return socket instanceof PacedSocket ? socket.socket : socket
}
