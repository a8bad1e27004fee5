import { request as httpRequest, type ClientRequest, type IncomingMessage } from 'node:http'
import type { EngineRequest } from '../interface.js'
import { DialerAgent, unixDialer, type EngineDialer } from './dialer.js'

/** An answer whose body has yet to be read. */
export interface EngineStream {
  readonly status: number
  readonly headers: IncomingMessage['headers']
  readonly body: IncomingMessage
}

/**
 * Every request asks the engine to keep its connection open, and closes it when the answer is there: an
 * engine that closes first may do so between its answer and our last, empty write, which then fails.
 */
export const keepOpen = { Connection: 'keep-alive' } as const

/** The engine's unix socket. */
export class EngineConnection {
  readonly socketPath: string
  readonly dialer: EngineDialer

  constructor(socketPath: string) {
    this.socketPath = socketPath
    this.dialer = unixDialer(socketPath)
  }

  /** As `sendThrough`. */
  send(request: EngineRequest, signal?: AbortSignal): Promise<EngineStream> {
    return sendThrough(this.dialer, request, signal)
  }
}

/**
 * Sends a request, its path with version prefix, and resolves with the answer's head. With `signal` the connection
 * is cut, before and after the head.
 * @throws {SwarmError} Unavailable when the engine cannot be reached; the signal's reason.
 */
export function sendThrough(
  dialer: EngineDialer,
  request: EngineRequest,
  signal?: AbortSignal,
): Promise<EngineStream> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted === true) {
      reject(signal.reason as Error)
      return
    }
    const { archive } = request
    const body = request.body === undefined ? undefined : Buffer.from(JSON.stringify(request.body))
    const outgoing: ClientRequest = httpRequest({
      agent: new DialerAgent(dialer),
      method: request.method,
      path: request.path,
      headers: {
        ...keepOpen,
        // Docker refuses requests without, and no name would be true of a socket.
        Host: 'docker',
        ...request.headers,
        ...(body !== undefined && { 'Content-Type': 'application/json', 'Content-Length': body.length }),
        ...(archive !== undefined && { 'Content-Type': 'application/x-tar' }),
      },
    })
    const onAbort = () => outgoing.destroy(signal?.reason as Error)
    signal?.addEventListener('abort', onAbort, { once: true })
    outgoing.once('close', () => signal?.removeEventListener('abort', onAbort))
    outgoing.once('error', (error) => {
      reject(signal?.aborted === true ? (signal.reason as Error) : dialer.unreachable(error))
    })
    outgoing.once('response', (incoming) => {
      // A body may break off after the head; whoever reads it sees that, whoever does not must not crash.
      incoming.on('error', () => undefined)
      resolve({ status: incoming.statusCode ?? 0, headers: incoming.headers, body: incoming })
    })
    if (archive === undefined) outgoing.end(body)
    else archive.on('error', (error) => outgoing.destroy(error)).pipe(outgoing)
  })
}

/** Reads an answer to its end. */
export async function readAll(body: AsyncIterable<Buffer>): Promise<Buffer> {
  const chunks: Buffer[] = []
  for await (const chunk of body) chunks.push(chunk)
  return Buffer.concat(chunks)
}
