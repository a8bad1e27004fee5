import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import type { Duplex } from 'node:stream'

/** The limit of pipelined requests per connection. Docker's clients and browsers send one request at a time. */
const defaultMaxPipelined = 16
const maxUpgradeDelayMs = 2000
const tinyChunkBytes = 16
const maxTinyChunksPerTurn = 2048

/**
 * Protects the server from request floods, by closing connections that pipeline too many requests or send too many tiny
 * body chunks. Node.js would otherwise parse megabytes from one connection in a single event loop turn, start all those
 * requests at once, and keep them in memory. Call this after adding the server's handlers.
 */
export function limitRequests(server: Server, maxPipelined = defaultMaxPipelined): void {
  const pending = new WeakMap<Duplex, Set<ServerResponse>>()
  const admit = (request: IncomingMessage, response: ServerResponse): boolean => {
    const { socket } = request
    const responses = pending.get(socket) ?? new Set()
    if (responses.size >= maxPipelined) {
      cutOff(socket)
      return false
    }
    pending.set(socket, responses.add(response))
    response.once('close', () => {
      responses.delete(response)
      // Close the connection if the client has half-closed it. Node.js fails to do so after a response without a
      // `Connection` header.
      if (responses.size === 0 && socket.readableEnded) socket.end()
    })
    if (request.headers['transfer-encoding'] !== undefined) limitTinyChunks(request, response)
    return true
  }
  const refuse = (response: ServerResponse, status: number) =>
    response.writeHead(status, { Connection: 'close' }).end()

  // Reject requests with no Host header or an unknown Expect header ourselves. If we left that to Node.js, they would
  // not count towards our limit on pipelined requests.
  Object.assign(server, { requireHostHeader: false })
  server.on('checkExpectation', (request, response) => admit(request, response) && refuse(response, 417))
  const handle = takeListeners(server, 'request')
  server.on('request', (request, response) => {
    if (!admit(request, response)) return
    const { host, trailer, 'transfer-encoding': encoding } = request.headers
    // A `Trailer` header is only valid with a chunked body. Reject it otherwise, because Node.js would throw when we
    // proxy the request.
    const hasStrayTrailer = trailer !== undefined && encoding === undefined
    if (hasStrayTrailer || (request.httpVersion === '1.1' && host === undefined)) refuse(response, 400)
    else handle(request, response)
  })

  if (server.listenerCount('upgrade') === 0) return
  const upgrade = takeListeners(server, 'upgrade')
  server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
    // On an upgrade, Node.js removes its own socket listeners, so we add ours. Calling `off` first avoids duplicates if
    // the same socket is upgraded again.
    socket.off('error', ignoreError).on('error', ignoreError)
    socket.off('finish', skipUnread).on('finish', skipUnread)
    const last = [...(pending.get(socket) ?? [])].at(-1)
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

/** Destroys the socket and stops its HTTP parser, which would otherwise process thousands of buffered requests. */
function cutOff(socket: Duplex): void {
  const stopParsing = 2
  // Node.js has no public API to stop the parser.
  if ('parser' in socket) Object.assign(socket.parser ?? {}, { onIncoming: () => stopParsing })
  socket.destroy()
}

function limitTinyChunks(request: IncomingMessage, response: ServerResponse): void {
  const { socket } = request
  const push = request.push.bind(request)
  let count = 0
  // Count chunks by wrapping `push`. A `data` listener would make the stream flow before its real reader is attached.
  request.push = (chunk: Buffer | null) => {
    if (chunk === null || chunk.length >= tinyChunkBytes) return push(chunk)
    if (count++ === 0) setImmediate(() => (count = 0))
    if (count <= maxTinyChunksPerTurn) return push(chunk)
    socket.destroy()
    return false
  }
  // If nobody read the body, drain it ourselves. Node.js would discard it without calling `request.push`, so the chunk
  // counter above would not see it.
  response.prependListener('finish', () => {
    if (request.readableFlowing === null) request.resume().read()
  })
}

/** Removes the listeners of an event. @returns a function that calls them. */
function takeListeners(server: Server, event: string): (...args: readonly unknown[]) => void {
  const listeners = server.listeners(event)
  server.removeAllListeners(event)
  return (...args) => {
    for (const listener of listeners) listener.apply(server, args)
  }
}
