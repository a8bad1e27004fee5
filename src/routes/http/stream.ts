import type { Writable } from 'node:stream'
import type { FastifyReply, FastifyRequest } from 'fastify'
import { anySignal } from '../../env/any-signal.js'
import { Condition } from '../../env/condition.js'
import { onHalfClose } from '../../env/half-close.js'
import { memoize } from '../../env/memoize.js'
import { SwarmError } from '../../model/errors.js'

const hungUp = new SwarmError('Aborted', 'the client hung up')

/** Returns a signal that aborts when the client's connection or response closes. */
export const getCloseSignal = memoize((client: Writable): AbortSignal => {
  const closed = new AbortController()
  if (client.destroyed) closed.abort(hungUp)
  else client.once('close', () => closed.abort(hungUp))
  return closed.signal
})

/**
 * Like `getCloseSignal`, for long work that sends nothing. It also aborts on a half-close, because that is how a disconnect
 * looks until the server next writes.
 */
export function createDisconnectSignal({ response }: Pick<FastifyRequest, 'response'>): AbortSignal {
  const left = new AbortController()
  onHalfClose(response, () => left.abort(hungUp))
  return anySignal([left.signal, getCloseSignal(response)]).signal
}

/** A streaming response. It sends the headers immediately, and applies backpressure if the client is slow. */
export class ResponseStream {
  /** Aborts when the client disconnects or the server closes. */
  readonly signal: AbortSignal
  readonly #response: FastifyReply['raw']
  readonly #drain = new Condition()

  /** Takes over the response from Fastify, which has already set the standard headers. */
  constructor(request: FastifyRequest, reply: FastifyReply, contentType: string, closing: AbortSignal) {
    const gone = new AbortController()
    const hangUp = () => gone.abort()
    this.signal = anySignal([gone.signal, closing]).signal
    this.#response = reply.raw
    reply.hijack()
    reply.raw.once('close', hangUp)
    reply.raw.on('error', hangUp)
    reply.raw.on('drain', () => this.#drain.notify())
    onHalfClose(reply.raw, hangUp)
    // The client may have disconnected while the route prepared its response.
    if (request.raw.socket.destroyed) hangUp()
    // nginx would otherwise buffer the stream (`e2e/api/proxy.soak.test.ts`). Docker's routes keep Docker's headers.
    if (request.url.startsWith('/skep/')) reply.raw.setHeader('X-Accel-Buffering', 'no')
    reply.raw.writeHead(200, { 'Content-Type': contentType })
    reply.raw.flushHeaders()
  }

  /** Writes a chunk, and resolves when the client can accept more. Does nothing after the client has disconnected. */
  async write(chunk: string | Buffer): Promise<void> {
    if (this.signal.aborted || this.#response.write(chunk)) return
    await this.#drain.until(() => !this.#response.writableNeedDrain, this.signal)
  }

  end(): void {
    this.#response.end()
  }
}
