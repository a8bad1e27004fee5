import { request as httpRequest, type ClientRequest, type IncomingMessage } from 'node:http'
import { Readable } from 'node:stream'
import type { EngineRequest } from '../interface.js'
import { DialerAgent, unixDialer, type EngineDialer } from './dialer.js'

/** An engine's response whose body has not been read yet. */
export interface EngineStream {
  readonly status: number
  readonly headers: IncomingMessage['headers']
  readonly body: IncomingMessage
}

/**
 * Asks the engine to keep the connection open. Otherwise it may respond and close the connection before the final,
 * empty write that ends our request, which would then fail.
 */
export const keepOpen = { Connection: 'keep-alive' } as const

/** Sends requests to the engine's Unix socket. */
export class EngineConnection {
  readonly socketPath: string
  readonly dialer: EngineDialer

  constructor(socketPath: string) {
    this.socketPath = socketPath
    this.dialer = unixDialer(socketPath)
  }

  /**
   * Sends a request, and resolves when the response headers arrive. The path must include the API version prefix.
   * Aborting `signal` closes the connection, even while the body is being read.
   * @throws {SwarmError} Unavailable if the engine cannot be reached.
   * @throws the signal's reason if the request is aborted.
   */
  send(request: EngineRequest, signal?: AbortSignal): Promise<EngineStream> {
    const { dialer } = this
    return new Promise((resolve, reject) => {
      if (signal?.aborted === true) {
        reject(signal.reason as Error)
        return
      }
      const body = request.body === undefined ? undefined : Buffer.from(JSON.stringify(request.body))
      const outgoing: ClientRequest = httpRequest({
        agent: new DialerAgent(dialer),
        method: request.method,
        path: request.path,
        headers: {
          ...keepOpen,
          // Docker requires a Host header. A Unix socket has no host name, so this is a placeholder.
          Host: 'docker',
          ...request.headers,
          ...(body !== undefined && { 'Content-Type': 'application/json', 'Content-Length': body.length }),
        },
      })
      const onAbort = () => outgoing.destroy(signal?.reason as Error)
      signal?.addEventListener('abort', onAbort, { once: true })
      outgoing.once('close', () => signal?.removeEventListener('abort', onAbort))
      outgoing.once('error', (error) => {
        reject(signal?.aborted === true ? (signal.reason as Error) : dialer.unreachable(error))
      })
      outgoing.once('response', (incoming) => {
        // An error in a body that nobody reads must not crash the process. A reader still sees the error.
        incoming.on('error', () => undefined)
        resolve({ status: incoming.statusCode ?? 0, headers: incoming.headers, body: incoming })
      })
      if (request.upload === undefined) outgoing.end(body)
      else {
        const upload = Readable.from(request.upload, { objectMode: false })
        upload.once('error', (error) => {
          reject(error)
          outgoing.destroy()
        })
        upload.pipe(outgoing.once('close', () => upload.destroy()))
      }
    })
  }
}

export async function readAll(body: AsyncIterable<Buffer>): Promise<Buffer> {
  const chunks: Buffer[] = []
  for await (const chunk of body) chunks.push(chunk)
  return Buffer.concat(chunks)
}
