import {
  request as httpRequest,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type ServerResponse,
} from 'node:http'
import type { Duplex } from 'node:stream'
import type { Env } from '../../../env/env.js'
import { errorText } from '../../../model/errors.js'
import { keepOpen } from './connection.js'
import { DialerAgent, type EngineDialer } from './dialer.js'
import { refusedUpgrade, requestForEngine } from './upgrade-request.js'

/**
 * Hands a client's request to the engine and the engine's answer to the client, as it is.
 *
 * Plain requests go through Node's HTTP parser on both sides, since the client's connection may carry
 * requests for Skep before and after. Upgraded ones are a pipe of bytes: nothing of the answer is parsed
 * but its status.
 */

const hopByHop = new Set([
  'connection',
  'expect',
  'keep-alive',
  'proxy-authenticate',
  'proxy-authorization',
  'proxy-connection',
  'te',
  'trailer',
  'transfer-encoding',
  'upgrade',
])

/** Name and value in turns, as Node keeps them, without what belongs to one connection. */
function endToEnd(rawHeaders: readonly string[]): [name: string, value: string][] {
  const headers: [string, string][] = []
  for (let index = 0; index + 1 < rawHeaders.length; index += 2) {
    const name = rawHeaders[index] ?? ''
    if (!hopByHop.has(name.toLowerCase())) headers.push([name, rawHeaders[index + 1] ?? ''])
  }
  return headers
}

/** As Node wants them: one entry per name, with all its values. */
function grouped(headers: readonly [name: string, value: string][]): Map<string, string[]> {
  const groups = new Map<string, string[]>()
  const names = new Map<string, string>()
  for (const [name, value] of headers) {
    const known = names.get(name.toLowerCase()) ?? name
    names.set(name.toLowerCase(), known)
    groups.set(known, [...(groups.get(known) ?? []), value])
  }
  return groups
}

const single = (values: readonly string[]): string | string[] =>
  values.length === 1 ? (values[0] ?? '') : [...values]

/**
 * Answers `request` with the engine's answer to the same request at `path`.
 * @param onResponse gets the answer's headers; undefined when the engine cannot be reached.
 */
export function passThrough(
  env: Env,
  dialer: EngineDialer,
  request: IncomingMessage,
  response: ServerResponse,
  path: string,
  onResponse: (headers: IncomingHttpHeaders | undefined) => void,
): void {
  const outgoing = httpRequest({
    agent: new DialerAgent(dialer),
    method: request.method ?? 'GET',
    path,
    headers: {
      ...Object.fromEntries([...grouped(endToEnd(request.rawHeaders))].map(([n, v]) => [n, single(v)])),
      ...keepOpen,
    },
    setHost: false,
  })
  outgoing.once('response', (incoming) => {
    onResponse(incoming.headers)
    relayResponse(env, incoming, response, path)
  })
  outgoing.once('error', (error) => {
    if (!response.destroyed) onResponse(undefined)
    if (response.headersSent || response.destroyed) {
      response.destroy()
      return
    }
    const body = `${JSON.stringify({ message: dialer.unreachable(error).message })}\n`
    // Discards the rest of the client's request.
    request.unpipe(outgoing)
    request.resume()
    response.writeHead(503, { 'Content-Type': 'application/json', 'Content-Length': Buffer.byteLength(body) })
    response.end(body)
  })
  // A client that hangs up ends the engine's work too: builds, followed logs, waits.
  response.once('close', () => outgoing.destroy())
  request.once('error', () => outgoing.destroy())
  request.pipe(outgoing)
}

function relayResponse(env: Env, incoming: IncomingMessage, response: ServerResponse, path: string): void {
  response.statusCode = incoming.statusCode ?? 502
  response.statusMessage = incoming.statusMessage ?? ''
  response.sendDate = false
  for (const [name, values] of grouped(endToEnd(incoming.rawHeaders)))
    response.setHeader(name, single(values))
  const { headers } = incoming
  if (
    headers['content-length'] === undefined &&
    headers['transfer-encoding'] === undefined &&
    mayHaveBody(incoming)
  ) {
    // The engine took the connection over (attach without upgrade): its end is the end of the body.
    response.removeHeader('Transfer-Encoding')
    response.shouldKeepAlive = false
  }
  incoming.once('error', (error) => {
    env.log.debug({ path, err: errorText(error) }, 'the engine did not finish its response')
    response.destroy()
  })
  // At once: clients wait for the head of an answer whose body comes much later.
  response.flushHeaders()
  incoming.pipe(response)
}

function mayHaveBody({ statusCode = 0, req }: IncomingMessage & { req?: { method?: string } }): boolean {
  return statusCode >= 200 && statusCode !== 204 && statusCode !== 304 && req?.method !== 'HEAD'
}

/** Pipes an upgraded connection. `socket` is the client's, `head` what it has already sent behind the head. */
export function upgrade(
  env: Env,
  dialer: EngineDialer,
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
  path: string,
): void {
  dialer.connect().then(
    (engine) => pipeUpgrade(env, engine, { request, socket, head, path }),
    (error: unknown) =>
      socket.end(refusedUpgrade('503 Service Unavailable', dialer.unreachable(error).message)),
  )
}

interface Upgrade {
  readonly request: IncomingMessage
  readonly socket: Duplex
  readonly head: Buffer
  readonly path: string
}

function pipeUpgrade(env: Env, engine: Duplex, { request, socket, head, path }: Upgrade): void {
  const fail = (error: unknown) => {
    env.log.debug({ path, err: errorText(error) }, 'an upgraded connection was interrupted')
    engine.destroy()
    socket.destroy()
  }
  socket.once('error', fail)
  engine.once('error', fail)
  if (socket.destroyed) {
    engine.destroy()
    return
  }
  void requestForEngine(request, socket, head, path).then((whole) => {
    // In one piece: a body that reaches dockerd later than its head ends up on the container's stdin.
    engine.write(whole)
    socket.pipe(engine)
    relayUpgrade(engine, socket)
  }, fail)
  // One side gone for good: the other has nothing to wait for.
  socket.once('close', () => engine.destroy())
  engine.once('close', () => {
    if (!socket.writableEnded) socket.end()
  })
}

/**
 * Hands the engine's bytes on. After a refusal nothing more of the client may reach the engine: its next
 * request on this connection would pass by Skep's routes.
 */
function relayUpgrade(engine: Duplex, socket: Duplex): void {
  let seen = Buffer.alloc(0)
  const onHead = (chunk: Buffer) => {
    seen = Buffer.concat([seen, chunk.subarray(0, 16)])
    if (seen.length < 12) return
    engine.off('data', onHead)
    const status = seen.toString('latin1', 9, 12)
    if (status === '101' || status === '200') return
    socket.unpipe(engine)
    socket.resume()
    engine.end()
  }
  engine.on('data', onHead)
  engine.pipe(socket)
}
