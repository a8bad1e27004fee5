import { Socket as UdpSocket } from 'node:dgram'
import type { Server, Socket } from 'node:net'
import type { Env } from '../../../../env/env.js'
import { DnsState, type DnsChange } from '../change.js'
import type { DnsTransport } from '../protocol.js'
import { takeDatagrams } from './datagrams.js'
import { DnsForwarder, type DialUpstream } from './forwarder.js'
import { errorResponse, maxQueryLength, maxTcpLength, rcode, readQuery, recordsResponse } from './messages.js'
import { resolve, type DnsClient } from './resolve.js'
import { readFrames, writeFrame } from './tcp-frames.js'

/** Each limit in this file applies per container. */
const maxConnections = 128
/** The next two limits are the defaults of Docker's DNS library. */
const maxQueriesPerConnection = 128
const idleTimeoutMs = 8000

/** Answers the DNS queries of this node's containers. The socket on which a query arrives identifies the container. */
export class DnsServer {
  readonly #env: Env
  readonly #dial: DialUpstream
  readonly #state = new DnsState()
  /**
   * These three maps are keyed by the path of a container's network namespace. A `DnsClient` is built lazily, on the
   * container's first query after each configuration change.
   */
  readonly #clients = new Map<string, DnsClient>()
  readonly #forwarders = new Map<string, DnsForwarder>()
  readonly #closers = new Map<string, readonly (() => void)[]>()

  constructor(env: Env, dial: DialUpstream) {
    this.#env = env
    this.#dial = dial
  }

  change(change: DnsChange): void {
    this.#state.apply(change)
    this.#clients.clear()
    for (const { path } of change.sandboxes.put) this.#forwarders.get(path)?.forgetUpstream()
  }

  /** Answers DNS queries on a socket in a container's network namespace (`sandbox`), until `close` is called. */
  listen(sandbox: string, socket: UdpSocket | Server): void {
    const close =
      socket instanceof UdpSocket
        ? serveUdp(socket, this.#handler(sandbox, 'udp'))
        : serveTcp(this.#env, socket, this.#handler(sandbox, 'tcp'))
    this.#closers.set(sandbox, [...(this.#closers.get(sandbox) ?? []), close])
  }

  close(sandbox: string): void {
    for (const close of this.#closers.get(sandbox) ?? []) close()
    this.#closers.delete(sandbox)
    this.#forwarders.get(sandbox)?.close()
    this.#forwarders.delete(sandbox)
  }

  #getClient(path: string): DnsClient {
    const known = this.#clients.get(path)
    if (known !== undefined) return known
    const { taskId, links, networkIds = [] } = this.#state.sandboxes.get(path) ?? {}
    const zones = networkIds.flatMap((id) => this.#state.zones.get(id) ?? [])
    const client = { zones, taskId, links, lacksZones: zones.length < networkIds.length }
    this.#clients.set(path, client)
    return client
  }

  #handler(sandbox: string, transport: DnsTransport): DnsHandler {
    const forwarder = new DnsForwarder(this.#env, sandbox, this.#dial)
    if (transport === 'udp') this.#forwarders.set(sandbox, forwarder)
    return (message, reply) => {
      const query = readQuery(message)
      if (query === undefined || Buffer.isBuffer(query)) {
        reply(query)
        return
      }
      const resolution = resolve(this.#getClient(sandbox), query, this.#env)
      if (resolution === 'unknown') forwarder.forward(transport, query, message, reply)
      else if (resolution === 'absent') reply(errorResponse(query, rcode.nameError))
      else if (resolution === 'unavailable') reply(errorResponse(query, rcode.serverFailure))
      else reply(recordsResponse(query, resolution, transport === 'udp' ? query.udpSize : maxTcpLength))
    }
  }
}

/** Handles a DNS message. Calls `reply` exactly once, possibly later, with undefined if no response should be sent. */
type DnsHandler = (message: Buffer, reply: (response: Buffer | undefined) => void) => void

/** Socket errors are ignored, because a container can cause them at will and they affect only its own queries. */
const ignore = () => undefined

/** Serves DNS over UDP. Returns a function that closes the socket. */
export function serveUdp(socket: UdpSocket, handle: DnsHandler): () => void {
  const datagrams = takeDatagrams(socket, {
    message(message, reply) {
      handle(message, (response) => {
        if (response !== undefined) reply(response)
      })
    },
    error: ignore,
  })
  return () => datagrams.close()
}

/** Serves DNS over TCP. Returns a function that closes the socket and its connections. */
function serveTcp(env: Env, server: Server, handle: DnsHandler): () => void {
  const connections = new Set<Socket>()
  server.maxConnections = maxConnections
  server.on('error', ignore).on('connection', (socket) => {
    connections.add(socket)
    socket.allowHalfOpen = true
    socket
      .setNoDelay()
      .on('error', ignore)
      .on('close', () => connections.delete(socket))
    serveConnection(env, socket, handle).catch(ignore)
  })
  return () => {
    server.close()
    for (const socket of connections) socket.destroy()
  }
}

/** Handles one query at a time, so a client that does not read its responses stalls only itself. */
async function serveConnection(env: Env, socket: Socket, handle: DnsHandler): Promise<void> {
  const startTimeout = () => env.after(idleTimeoutMs, () => socket.destroy())
  let cancelTimeout = startTimeout()
  let queries = 0
  try {
    for await (const message of readFrames(socket, maxQueryLength)) {
      cancelTimeout()
      const response = await new Promise<Buffer | undefined>((reply) => handle(message, reply))
      if (response === undefined) return
      cancelTimeout = startTimeout()
      await writeFrame(socket, response)
      if (++queries === maxQueriesPerConnection || socket.destroyed) return
      // Yields to the event loop, so that other containers are served too.
      await new Promise(setImmediate)
    }
  } finally {
    cancelTimeout()
  }
}
