import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import { PacedSocket } from './paced-socket.js'

/** The limit of pipelined requests per connection. Docker's clients and browsers send one request at a time. */
const maxPipelined = 16
const maxUpgradeDelayMs = 2000

/** The unfinished responses of each connection, oldest first. */
const pending = new WeakMap<Duplex, Set<ServerResponse>>()
const lastResponse = (socket: Duplex) => [...(pending.get(socket) ?? [])].at(-1)

/** Returns the number of requests on a connection whose responses are unfinished. */
export const countPendingResponses = (socket: Duplex): number => pending.get(socket)?.size ?? 0

export function hasBody({ headers }: IncomingMessage): boolean {
  return headers['transfer-encoding'] !== undefined || (headers['content-length'] ?? '0') !== '0'
}

interface RequestLimits {
  /** If true, a client that half-closes the connection after its request still gets the response. */
  readonly allowHalfOpen?: boolean
  /**
   * Decides from a connection's first bytes that it needs no `PacedSocket`, which makes a large upload 40 % more
   * expensive. With this option, the server neither times out nor closes a connection that has sent nothing.
   */
  readonly isTrusted?: (firstBytes: Buffer) => boolean
}

/**
 * Protects the server from floods: it reads each connection through a `PacedSocket`, and applies `limitPipelining`.
 * Call this after adding the server's handlers for requests and upgrades, and before adding those for `connection`.
 */
export function limitRequests(server: Server, { allowHalfOpen, isTrusted }: RequestLimits = {}): void {
  const accept = takeListeners(server, 'connection')
  const pace = (socket: Socket) => {
    const paced: Duplex = new PacedSocket(socket, () => (allowHalfOpen ? lastResponse(paced) : undefined))
    return paced
  }
  server.on('connection', (socket: Socket | PacedSocket) => {
    // A connection arrives again after an upgrade that the server has declined.
    if (socket instanceof PacedSocket) return accept(socket)
    if (isTrusted === undefined) return accept(pace(socket))
    const drop = () => socket.destroy()
    socket.on('error', ignoreError).once('end', drop)
    socket.once('data', (firstBytes: Buffer) => {
      socket.off('end', drop).pause().unshift(firstBytes)
      accept(isTrusted(firstBytes) ? socket : pace(socket))
      socket.resume()
    })
  })
  limitPipelining(server)
}

/**
 * Closes connections that pipeline too many requests. Node.js would otherwise start all those requests at once, and
 * keep them in memory. Call this after adding the server's handlers.
 */
export function limitPipelining(server: Server): void {
  const admit = (request: IncomingMessage, response: ServerResponse): boolean => {
    const { socket } = request
    const responses = pending.get(socket) ?? new Set()
    if (responses.size >= maxPipelined) {
      socket.destroy()
      return false
    }
    pending.set(socket, responses.add(response))
    response.once('close', () => responses.delete(response))
    return true
  }
  const refuse = (response: ServerResponse, status: number) =>
    response.writeHead(status, { Connection: 'close' }).end()

  // Reject requests with an unknown Expect header ourselves. If we left that to Node.js, they would not count towards
  // our limit on pipelined requests.
  server.on('checkExpectation', (request, response) => admit(request, response) && refuse(response, 417))
  const handle = takeListeners(server, 'request')
  server.on('request', (request, response) => {
    if (!admit(request, response)) return
    const { trailer, 'transfer-encoding': encoding } = request.headers
    // A `Trailer` header is only valid with a chunked body. Reject it otherwise, because Node.js would throw when we
    // proxy the request.
    if (trailer !== undefined && encoding === undefined) refuse(response, 400)
    else handle(request, response)
  })

  if (server.listenerCount('upgrade') === 0) return
  const upgrade = takeListeners(server, 'upgrade')
  server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    // On an upgrade, Node.js removes its own socket listeners, so we add ours. Calling `off` first avoids duplicates if
    // the same socket is upgraded again.
    socket.off('error', ignoreError).on('error', ignoreError)
    socket.off('finish', skipUnread).on('finish', skipUnread)
    const last = lastResponse(socket)
    if (last === undefined) {
      upgrade(request, socket, head)
      return
    }
    // Delay the upgrade until the previous response on this connection has ended. The wait needs a timeout, because we
    // would not notice if the client disconnected in the meantime.
    const timer = setTimeout(() => socket.destroy(), maxUpgradeDelayMs).unref()
    last.once('close', () => {
      clearTimeout(timer)
      setImmediate(() => socket.destroyed || upgrade(request, socket, head))
    })
  })
}

/** Drains the socket after a rejected upgrade. With unread bytes in its buffer, we would never see it close. */
function skipUnread(this: Duplex): void {
  if (this.listenerCount('data') === 0) this.resume()
}

/** Socket errors are safe to ignore: the socket closes afterwards, and the code that uses it handles that. */
const ignoreError = () => undefined

/** Removes the listeners of an event. @returns a function that calls them. */
function takeListeners(server: Server, event: string): (...args: readonly unknown[]) => void {
  const listeners = server.listeners(event)
  server.removeAllListeners(event)
  return (...args) => {
    for (const listener of listeners) listener.apply(server, args)
  }
}
