// Proxies a client's request to the engine, and the engine's response to the client, unchanged. Plain requests go
// through Node's HTTP parser on both sides, because the client's connection may also carry requests that Skep handles
// itself. An upgrade request, as for `docker attach`, is piped as raw bytes once the engine has hijacked the
// connection, which is Docker's term for turning it into a raw two-way stream.
import {
  request as httpRequest,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type ServerResponse,
} from 'node:http'
import { connect } from 'node:net'
import type { Duplex } from 'node:stream'
import { splitIntoChunks } from '../../../env/chunks.js'
import type { Env } from '../../../env/env.js'
import { closeWhenGone, onHalfClose } from '../../../env/half-close.js'
import { engineUnreachable, keepOpen } from '../../../client/connection.js'
import { bodyOfUpgrade, refusedUpgrade, serializeRequest } from '../../../client/upgrade-request.js'

/** The headers that apply to only one connection, and that a proxy must not forward. */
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

/** Groups Node's flat `rawHeaders` by name, keeping their capitalization, and leaves out the hop-by-hop headers. */
function endToEnd(rawHeaders: readonly string[]): (readonly [name: string, values: string | string[]])[] {
  const headers = new Map<string, readonly [string, string | string[]]>()
  for (const [name = '', value = ''] of splitIntoChunks(rawHeaders, 2)) {
    const key = name.toLowerCase()
    const [spelling = name, earlier] = headers.get(key) ?? []
    if (!hopByHop.has(key))
      headers.set(key, [spelling, earlier === undefined ? value : [earlier, value].flat()])
  }
  return [...headers.values()]
}

/**
 * Forwards `request` to `path` on the engine, and streams the engine's response back.
 * @param onResponse receives the response headers, or undefined if the engine cannot be reached.
 */
export function passThrough(
  env: Env,
  socketPath: string,
  request: IncomingMessage,
  response: ServerResponse,
  path: string,
  onResponse: (headers: IncomingHttpHeaders | undefined) => void,
): void {
  const outgoing = httpRequest({
    socketPath,
    agent: false,
    method: request.method ?? 'GET',
    path,
    headers: { ...Object.fromEntries(endToEnd(request.rawHeaders)), ...keepOpen },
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
    const body = `${JSON.stringify({ message: engineUnreachable(socketPath, error).message })}\n`
    // Discards the rest of the client's request.
    request.unpipe(outgoing)
    request.resume()
    response.writeHead(503, { 'Content-Type': 'application/json', 'Content-Length': Buffer.byteLength(body) })
    response.end(body)
  })
  // If the client disconnects, cancel the engine's work too, such as a build, followed logs or a wait.
  response.once('close', () => outgoing.destroy())
  if (/\/containers\/[^/]+\/(logs|stats)(\?|$)/.test(path)) onHalfClose(response, () => response.destroy())
  request.once('error', () => outgoing.destroy())
  request.pipe(outgoing)
}

function relayResponse(env: Env, incoming: IncomingMessage, response: ServerResponse, path: string): void {
  response.statusCode = incoming.statusCode ?? 502
  response.statusMessage = incoming.statusMessage ?? ''
  response.sendDate = false
  for (const [name, values] of endToEnd(incoming.rawHeaders)) response.setHeader(name, values)
  const { headers } = incoming
  const hasFraming = headers['content-length'] !== undefined || headers['transfer-encoding'] !== undefined
  const hasBody = response.req.method !== 'HEAD' && mayHaveBody(response.statusCode)
  if (hasBody && !hasFraming) {
    // The engine hijacked the connection (attach without upgrade), so the body ends when the connection closes.
    response.removeHeader('Transfer-Encoding')
    response.shouldKeepAlive = false
  }
  incoming.once('error', (error) => {
    env.log.debug({ path, err: error }, 'the engine did not finish its response')
    response.destroy()
  })
  // Send the headers now, because clients wait for them even if the body comes much later.
  response.flushHeaders()
  incoming.pipe(response)
}

const mayHaveBody = (status: number) => status >= 200 && status !== 204 && status !== 304

/** Proxies a client's upgrade request to the engine. `head` has the bytes that followed the request headers. */
export function upgrade(
  env: Env,
  socketPath: string,
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
  path: string,
): void {
  const engine = connect({ path: socketPath, allowHalfOpen: true })
  const refuse = (error: Error) =>
    socket.end(refusedUpgrade('503 Service Unavailable', engineUnreachable(socketPath, error).message))
  engine.once('error', refuse)
  engine.once('connect', () => pipeUpgrade(env, engine.off('error', refuse), { request, socket, head, path }))
}

interface Upgrade {
  readonly request: IncomingMessage
  readonly socket: Duplex
  readonly head: Buffer
  readonly path: string
}

function pipeUpgrade(env: Env, engine: Duplex, { request, socket, head, path }: Upgrade): void {
  const fail = (error: unknown) => {
    env.log.debug({ path, err: error }, 'an upgraded connection was interrupted')
    engine.destroy()
    socket.destroy()
  }
  closeWhenGone(env, request)
  socket.once('error', fail)
  engine.once('error', fail)
  if (socket.destroyed) {
    engine.destroy()
    return
  }
  void bodyOfUpgrade(request, socket, head).then(({ body, rest }) => {
    // Write headers and body together, because dockerd passes a body that arrives late to the container's stdin.
    engine.write(serializeRequest(request, path, body))
    relayUpgrade(engine, socket, rest)
  }, fail)
  // When one side has closed completely, close the other too.
  socket.once('close', () => engine.destroy())
  engine.once('close', () => {
    if (!socket.writableEnded) socket.end()
  })
}

/**
 * Pipes the engine's output to the client. The client's input, which starts with `rest`, waits until the engine has
 * hijacked the connection. The engine would otherwise read it as further requests, which bypass Skep's routes.
 */
function relayUpgrade(engine: Duplex, socket: Duplex, rest: Buffer): void {
  let seen = ''
  const onHead = (chunk: Buffer) => {
    seen += chunk.toString('latin1')
    const end = seen.indexOf('\r\n\r\n')
    if (end === -1) return
    engine.off('data', onHead)
    if (isHijack(seen.slice(0, end))) {
      engine.write(rest)
      socket.pipe(engine)
    } else {
      socket.resume()
      engine.end()
    }
  }
  engine.on('data', onHead)
  engine.pipe(socket)
}

/** Whether the engine has hijacked the connection. Some do so with a 200 that has neither a length nor chunks. */
function isHijack(head: string): boolean {
  const [, status] = head.split(' ')
  return status === '101' || (status === '200' && !/^(content-length|transfer-encoding):/im.test(head))
}
