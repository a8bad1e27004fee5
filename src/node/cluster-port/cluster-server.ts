import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { TLSSocket } from 'node:tls'
import { WebSocketServer, type WebSocket } from 'ws'
import {
  certificateIdentity,
  peerCertificate,
  serverTlsOptions,
  type Certificate,
  type NodeCredentials,
  type NodeIdentity,
  type NodeRole,
} from '../../ca/index.js'
import { sleep } from '../../env/env.js'
import type { IoEnv, TlsNetwork } from '../../env/io.js'
import { limitRequests } from '../../env/http-limits.js'
import { SwarmError, errorText } from '../../model/errors.js'
import { checkJsonWeight, CloseCode, maxAgentMessageBytes } from '../../wire/index.js'
import type { HostPort } from '../addresses.js'
import { callPrefix, decodeOrigin, encodeError, originHeader, type Caller } from './cluster-calls.js'
import { ConnectionCounter, connectionLimits, type ConnectionLimits } from './connection-limits.js'
import { bytesCost, callCost } from './costs.js'
import { FairShares, limitedSocketOptions, refusePings, type FairShare } from './fair-share.js'
import { listen } from './listen.js'
import { keepAliveMs } from './open-socket.js'

/** Takes over an authenticated node's WebSocket. `share` is the node's rate limiter, or undefined for a manager. */
export type SocketHandler = (
  socket: WebSocket,
  identity: NodeIdentity,
  remoteAddress: string,
  share: FairShare | undefined,
) => void

/** Configures one WebSocket path of the cluster port. */
export interface SocketRoute {
  /** The node roles that may connect to this path. */
  readonly roles: readonly NodeRole[]
  readonly accept: SocketHandler
  /** Size limit for a message from a manager. Default: `maxAgentMessageBytes`. */
  readonly maxMessageBytes?: number
  /** Size limit for a message from a worker or a witness. Default: `maxAgentMessageBytes`. */
  readonly maxLimitedBytes?: number
  /**
   * If set, a worker's or witness's messages are handled one per event-loop turn. A single socket read can contain
   * thousands of them, which would otherwise block the event loop.
   */
  readonly isOnePerTurn?: true
  /** Also accepts expired certificates, because Raft must elect a leader before any certificate can be renewed. */
  readonly acceptsExpired?: true
  /** Also accepts removed nodes, so that the handler can notify them of their removal. Other routes refuse them. */
  readonly acceptsRemoved?: true
}

/** Handles one call. If it throws a `SwarmError`, the caller receives its code and message. */
export type CallHandler = (args: unknown, caller: Caller) => Promise<unknown>

export interface ClusterRoutes {
  /** WebSocket routes by path, such as `/session`. */
  readonly sockets: ReadonlyMap<string, SocketRoute>
  readonly calls: ReadonlyMap<string, CallHandler>
  /** Names of the calls that also accept an expired certificate, so that a node can renew it. */
  readonly expiredMayCall?: ReadonlySet<string>
  /**
   * Returns a node's current role, which may differ from the role in its certificate, or undefined for a removed node.
   * @param certificate the node's certificate. Absent if another manager forwarded the call.
   */
  readonly roleOf: (identity: NodeIdentity, certificate?: Certificate) => NodeRole | undefined
}

/** The route and the peer's certificate of an open WebSocket. */
interface OpenSocket {
  readonly route: SocketRoute
  readonly certificate: Certificate
}

/** Body size limit for clients without a certificate. A certificate signing request is about 500 bytes. */
const maxAnonymousBodyBytes = 16 * 1024
const maxNodeBodyBytes = 256 * 1024
/** Body size limit for calls from managers. It is large because they forward the write requests of API clients. */
const maxManagerBodyBytes = 8 * 1024 * 1024
/**
 * Limits the JSON complexity (roughly, the number of values) of a request body from a non-manager. The largest
 * legitimate request lists a container's 256 DNS names.
 */
const maxBodyWeight = 1024
/** A call is refused if its node's rate limit would delay it longer than this. Callers time out after 5 seconds. */
const maxCallWaitMs = 4000
const requestTimeoutMs = 30_000
/** Applies separately to the TLS handshake and to the HTTP headers. Matches the agents' longest connect timeout. */
const waitTimeoutMs = 20_000
const timeoutCheckMs = 5000
/** How long a demoted manager's connections stay open, so that it can still receive the news of its demotion. */
const demotedGraceMs = 5000
/** Time that a rejected node gets to read the reason before its connection is cut. */
const closeGraceMs = 1000
/** Idle timeout of HTTP connections. Followers reuse their connections to the leader, and close idle ones sooner. */
const keepAliveTimeoutMs = 60_000

/**
 * Serves the port for all cluster traffic, over TLS with certificates from the cluster's CA. WebSockets need a
 * certificate with the right role. Some calls are open to anyone, because a joining node has no certificate yet.
 */
export class ClusterServer {
  readonly #env: IoEnv
  readonly #clusterId: string
  readonly #routes: ClusterRoutes
  readonly #server: ReturnType<TlsNetwork['createServer']>
  readonly #connections: ConnectionCounter
  #rootPem: string
  /** WebSocket servers by path: one for managers, and one with stricter limits for other nodes. */
  readonly #webSockets: ReadonlyMap<string, Record<'managers' | 'limited', WebSocketServer>>
  readonly #shares: FairShares
  /** Connections that have a call in progress or are about to close. A further call on them is a protocol violation. */
  readonly #busy = new WeakSet<Socket>()
  readonly #opened = new Map<WebSocket, OpenSocket>()
  /** Functions that cancel the pending timers. */
  readonly #timers = new Set<() => void>()

  constructor(
    env: IoEnv,
    clusterId: string,
    credentials: NodeCredentials,
    routes: ClusterRoutes,
    limits: ConnectionLimits = connectionLimits(env.files),
  ) {
    this.#env = env
    this.#clusterId = clusterId
    this.#routes = routes
    this.#rootPem = credentials.rootPem
    this.#server = env.network.createServer({
      ...serverTlsOptions(credentials),
      handshakeTimeout: waitTimeoutMs,
      headersTimeout: waitTimeoutMs,
      requestTimeout: requestTimeoutMs,
      connectionsCheckingInterval: timeoutCheckMs,
      keepAliveTimeout: keepAliveTimeoutMs,
      keepAlive: true,
      keepAliveInitialDelay: keepAliveMs,
    })
    this.#server.maxConnections = limits.all
    this.#connections = new ConnectionCounter(limits)
    this.#shares = new FairShares(env)
    this.#webSockets = new Map([...routes.sockets].map(([path, route]) => [path, webSocketServers(route)]))
    this.#server.on('connection', (socket: Socket) => this.#connections.arrived(socket))
    this.#server.on('secureConnection', (socket: TLSSocket) => this.#authenticate(socket))
    this.#server.on('request', (request, response) => this.#call(request, response))
    this.#server.on('upgrade', (request: IncomingMessage, socket: Duplex, head: Buffer) => {
      this.#upgrade(request, socket, head)
    })
    limitRequests(this.#server)
    this.#server.on('tlsClientError', (error: Error) =>
      env.log.debug({ err: error.message }, 'TLS handshake failed'),
    )
  }

  /**
   * Starts listening, and returns the address with the assigned port.
   * @throws {SwarmError} Unknown if the address is in use or does not belong to this machine.
   */
  async listen(address: HostPort): Promise<HostPort> {
    const bound = await listen(this.#server, address)
    this.#server.on('error', (error) =>
      this.#env.log.error({ err: error.message }, 'the cluster port failed'),
    )
    return bound
  }

  /** Uses renewed certificates for new connections. Existing connections stay open. */
  setCredentials(credentials: NodeCredentials): void {
    this.#rootPem = credentials.rootPem
    this.#server.setSecureContext(serverTlsOptions(credentials))
  }

  /** The URL paths of all WebSocket routes and RPCs that this port serves. */
  get paths(): readonly string[] {
    const calls = [...this.#routes.calls.keys()].map((name) => `${callPrefix}${name}`)
    return [...this.#routes.sockets.keys(), ...calls]
  }

  /** Call this when nodes are removed or change roles. Closes any WebSockets that they are no longer entitled to. */
  recheck(nodeIds: ReadonlySet<string>): void {
    this.#dismiss(nodeIds, false)
    this.#later(demotedGraceMs, () => this.#dismiss(nodeIds, true))
  }

  /** Closes the WebSockets of removed (and optionally demoted) nodes, and ignores anything that they still send. */
  #dismiss(nodeIds: ReadonlySet<string>, alsoDemoted: boolean): void {
    const dismissed: WebSocket[] = []
    for (const [socket, { certificate, route }] of this.#opened) {
      const identity = certificateIdentity(certificate)
      if (!nodeIds.has(identity.nodeId)) continue
      const role = this.#routes.roleOf(identity, certificate)
      if (role === undefined) socket.close(CloseCode.NodeRemoved, removedText(identity))
      else if (alsoDemoted && !route.roles.includes(role)) socket.close(CloseCode.Refused, 'another role')
      else continue
      socket.pause()
      dismissed.push(socket)
    }
    if (dismissed.length === 0) return
    this.#later(closeGraceMs, () => {
      for (const socket of dismissed) socket.terminate()
    })
  }

  /** Runs `fn` after a delay, unless the server closes first. */
  #later(delayMs: number, fn: () => void): void {
    const cancel = this.#env.after(delayMs, () => {
      this.#timers.delete(cancel)
      fn()
    })
    this.#timers.add(cancel)
  }

  async close(): Promise<void> {
    for (const cancel of this.#timers) cancel()
    for (const socket of this.#opened.keys()) socket.terminate()
    await new Promise<void>((resolve) => {
      this.#server.close(() => resolve())
      this.#server.closeAllConnections()
      this.#connections.closeAnonymous()
    })
  }

  /** Marks a connection as authenticated if it has a certificate of this swarm, even an expired one. */
  #authenticate(socket: TLSSocket): void {
    const node = this.#nodeOf(socket)
    if (node === undefined || this.#connections.proven(socket, node)) return
    this.#env.log.warn({ node: node.nodeId }, 'a node has too many connections; closing the newest')
    socket.destroy()
  }

  #nodeOf(socket: TLSSocket): NodeIdentity | undefined {
    try {
      const certificate = this.#certificate(socket, true)
      return certificate && this.#withCurrentRole(certificateIdentity(certificate), certificate)
    } catch {
      // Treat the client as anonymous. The route that it requests decides whether to report the invalid certificate.
      return undefined
    }
  }

  #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    socket.on('error', (error) =>
      this.#env.log.debug({ err: error.message }, 'lost the connection from another node'),
    )
    const route = this.#routes.sockets.get(request.url ?? '')
    const webSockets = this.#webSockets.get(request.url ?? '')
    if (route === undefined || webSockets === undefined) {
      refuse(socket, '404 Not Found', `no such path: ${request.url ?? ''}`)
      return
    }
    let certificate: Certificate
    let identity: NodeIdentity
    try {
      certificate = this.#requireCertificate(socket as TLSSocket, route)
      identity = this.#authorize(certificate, route)
    } catch (error) {
      refuse(socket, '403 Forbidden', errorText(error))
      return
    }
    const share = this.#shareOf(identity, request.url ?? '')
    webSockets[share === undefined ? 'managers' : 'limited'].handleUpgrade(
      request,
      socket,
      head,
      (webSocket) => {
        // Without an error listener, a malformed frame would crash the process. We cannot rely on the route's handler
        // to add one, because it may reject the node first.
        webSocket.on('error', (error) => this.#env.log.debug({ err: error.message }, 'a WebSocket failed'))
        if (share !== undefined) refusePings(webSocket)
        this.#opened.set(webSocket, { route, certificate })
        webSocket.once('close', () => this.#opened.delete(webSocket))
        route.accept(webSocket, identity, request.socket.remoteAddress ?? '', share)
      },
    )
  }

  /**
   * Returns a node's rate limiter, or undefined for managers and anonymous clients. Anonymous clients are already
   * slowed down by needing a new TLS handshake for each call.
   */
  #shareOf(node: NodeIdentity | undefined, purpose: string): FairShare | undefined {
    return node === undefined || node.role === 'manager' ? undefined : this.#shares.of(node.nodeId, purpose)
  }

  /** Returns the peer's certificate. @throws {SwarmError} PermissionDenied or Unauthenticated if missing or invalid. */
  #requireCertificate(socket: TLSSocket, { acceptsExpired }: SocketRoute): Certificate {
    const certificate = this.#certificate(socket, acceptsExpired === true)
    if (certificate !== undefined) return certificate
    throw new SwarmError('PermissionDenied', 'a certificate of this swarm is needed')
  }

  /**
   * Checks that the node may use the route, and returns its current identity. @throws {SwarmError} PermissionDenied.
   */
  #authorize(certificate: Certificate, { roles, acceptsRemoved }: SocketRoute): NodeIdentity {
    const identity = certificateIdentity(certificate)
    if (identity.clusterId !== this.#clusterId) {
      throw new SwarmError('PermissionDenied', 'the certificate is of another swarm')
    }
    const current = this.#routes.roleOf(identity, certificate)
    if (current === undefined && acceptsRemoved !== true) {
      throw new SwarmError('PermissionDenied', `Permission denied: ${removedText(identity)}`)
    }
    const role = current ?? identity.role
    if (!roles.includes(role)) {
      throw new SwarmError('PermissionDenied', `a node with the role ${role} may not make this request`)
    }
    return { ...identity, role }
  }

  #certificate(socket: TLSSocket, acceptsExpired: boolean): Certificate | undefined {
    return acceptsExpired
      ? peerCertificate(socket, { rootPem: this.#rootPem, nowMs: this.#env.nowMs() })
      : peerCertificate(socket)
  }

  #call(request: IncomingMessage, response: ServerResponse): void {
    request.on('error', (error) =>
      this.#env.log.debug({ err: error.message }, 'a call from another node was interrupted'),
    )
    const { socket } = request
    // Refuse pipelined requests and chunked bodies. Real nodes send neither, and an attacker could pack thousands of
    // requests or chunks into one socket read.
    if (this.#busy.has(socket) || request.headers['transfer-encoding'] !== undefined) {
      socket.destroy()
      return
    }
    this.#busy.add(socket)
    const respond = (status: number, body: string, isLast: boolean) => {
      if (isLast) response.setHeader('Connection', 'close')
      else this.#busy.delete(socket)
      sendJson(response, status, body)
    }
    // Clients without a certificate get no keep-alive. They are joining nodes, which make only one or two calls.
    const isAnonymous = this.#connections.isAnonymous(socket)
    const url = request.url ?? ''
    const name = url.startsWith(callPrefix) ? url.slice(callPrefix.length) : ''
    const handler = this.#routes.calls.get(name)
    if (handler === undefined || request.method !== 'POST') {
      response.writeHead(404, { Connection: 'close' }).end()
      return
    }
    this.#handle(name, handler, request).then(
      (body) => respond(200, body, isAnonymous),
      (error: unknown) => {
        if (!(error instanceof SwarmError)) {
          this.#env.log.error({ err: errorText(error), call: url }, 'a cluster call failed')
        }
        // Close the connection if the client is anonymous, or if we did not read the whole body. Otherwise, a client
        // could keep sending large bodies that are never charged to its rate limit.
        respond(400, JSON.stringify(encodeError(error)), isAnonymous || !request.readableEnded)
      },
    )
  }

  /** Runs the handler within the caller's rate limit, and returns the response as JSON. */
  async #handle(name: string, handler: CallHandler, request: IncomingMessage): Promise<string> {
    const caller = this.#caller(request, this.#routes.expiredMayCall?.has(name) === true)
    const share = this.#shareOf(caller.sender, callPrefix)
    if (share !== undefined) await this.#awaitShare(share, Number(request.headers['content-length'] ?? 0))
    const result = await handler(await readJson(request, caller.sender), caller)
    const body = JSON.stringify({ result: result ?? null })
    share?.spend(bytesCost(body.length))
    return body
  }

  /** Waits until the node's rate limit allows a call. @throws {SwarmError} Unavailable if the wait is too long. */
  async #awaitShare(share: FairShare, bytes: number): Promise<void> {
    const { waitMs } = share
    if (waitMs > maxCallWaitMs) {
      // Wait before returning the error. Otherwise, the rate-limited node would retry in a tight loop.
      await sleep(this.#env, closeGraceMs)
      throw new SwarmError('Unavailable', 'this node makes too many calls: try again later')
    }
    share.spend(callCost + bytesCost(Math.min(bytes, maxNodeBodyBytes)))
    if (waitMs > 0) await sleep(this.#env, waitMs)
  }

  /** Identifies the caller by its certificate or, if a manager forwarded the call, by the origin header. */
  #caller(request: IncomingMessage, acceptsExpired: boolean): Caller {
    const certificate = this.#certificate(request.socket as TLSSocket, acceptsExpired)
    const sender = certificate && this.#withCurrentRole(certificateIdentity(certificate), certificate)
    const remoteAddress = request.socket.remoteAddress ?? ''
    const header = request.headers[originHeader]
    if (typeof header !== 'string') return { identity: sender, sender, remoteAddress, isForwarded: false }
    const origin = decodeOrigin(header)
    // Only managers may forward calls on behalf of other nodes. Any node may forward a call that it made itself, which
    // is how a demoted manager requests its worker certificate.
    const isOwn = sender !== undefined && origin.identity?.nodeId === sender.nodeId
    if (sender?.role !== 'manager' && !isOwn) {
      const wasManager = certificate !== undefined && certificateIdentity(certificate).role === 'manager'
      throw new SwarmError(
        wasManager ? 'Unavailable' : 'PermissionDenied',
        'only managers may forward requests',
      )
    }
    return {
      identity: origin.identity && this.#withCurrentRole(origin.identity),
      sender,
      remoteAddress: origin.remoteAddress,
      isForwarded: true,
    }
  }

  /**
   * Updates an identity with the node's current role. Returns undefined if the node was removed or is in another swarm.
   */
  #withCurrentRole(identity: NodeIdentity, certificate?: Certificate): NodeIdentity | undefined {
    if (identity.clusterId !== this.#clusterId) return undefined
    const role = this.#routes.roleOf(identity, certificate)
    return role && { ...identity, role }
  }
}

function webSocketServers({
  maxMessageBytes = maxAgentMessageBytes,
  maxLimitedBytes = maxAgentMessageBytes,
  isOnePerTurn,
}: SocketRoute) {
  const options = { noServer: true, clientTracking: false, perMessageDeflate: false }
  return {
    managers: new WebSocketServer({ ...options, maxPayload: maxMessageBytes }),
    limited: new WebSocketServer({
      ...options,
      ...limitedSocketOptions,
      maxPayload: maxLimitedBytes,
      allowSynchronousEvents: isOnePerTurn !== true,
    }),
  }
}

function removedText({ nodeId }: NodeIdentity): string {
  return `node ${nodeId} was removed from swarm`
}

function maxBodyBytes(sender: NodeIdentity | undefined): number {
  if (sender === undefined) return maxAnonymousBodyBytes
  return sender.role === 'manager' ? maxManagerBodyBytes : maxNodeBodyBytes
}

/** Reads a JSON request body. @throws {SwarmError} InvalidArgument if it is too large, too complex or malformed. */
async function readJson(request: IncomingMessage, sender: NodeIdentity | undefined): Promise<unknown> {
  const maxBytes = maxBodyBytes(sender)
  const chunks: Buffer[] = []
  let length = 0
  for await (const chunk of request as AsyncIterable<Buffer>) {
    length += chunk.length
    if (length > maxBytes) throw new SwarmError('InvalidArgument', 'the request body is too long')
    chunks.push(chunk)
  }
  const text = Buffer.concat(chunks).toString()
  if (sender?.role !== 'manager') checkJsonWeight(text, maxBodyWeight)
  try {
    return JSON.parse(text) as unknown
  } catch (error) {
    throw new SwarmError('InvalidArgument', 'the request body is not JSON', { cause: error })
  }
}

function sendJson(response: ServerResponse, status: number, json: string): void {
  const bytes = Buffer.from(json)
  response
    .writeHead(status, { 'Content-Type': 'application/json', 'Content-Length': bytes.length })
    .end(bytes)
}

/** Sends an HTTP error and closes the socket. Otherwise, the client could keep the connection open indefinitely. */
function refuse(socket: Duplex, status: string, text: string): void {
  const body = JSON.stringify({ message: text })
  socket.end(
    `HTTP/1.1 ${status}\r\nContent-Type: application/json\r\n` +
      `Content-Length: ${Buffer.byteLength(body)}\r\nConnection: close\r\n\r\n${body}`,
    () => socket.destroy(),
  )
}
