import type { IncomingMessage } from 'node:http'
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
import { refusedUpgrade } from '../../client/upgrade-request.js'
import { sleep } from '../../env/env.js'
import type { IoEnv, TlsNetwork } from '../../env/io.js'
import { limitPipelining } from '../../env/http-limits.js'
import { SwarmError, errorText, hasCode } from '../../model/errors.js'
import { CloseCode, maxAgentMessageBytes } from '../../wire/index.js'
import { CallServer, type Caller, type Handler, type Origin, type Sender } from '../../wire/rpc/index.js'
import type { HostPort } from './addresses.js'
import { callPath, tunnelPath } from './connect.js'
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
  /** Also accepts a demoted node with its old certificate, so that the handler can notify it. It has a worker's limits. */
  readonly acceptsDemoted?: true
}

export interface ClusterRoutes {
  /** WebSocket routes by path, such as `/session`. */
  readonly sockets: ReadonlyMap<string, SocketRoute>
  readonly calls: readonly Handler[]
  /**
   * Takes over a tunnel: a connection that a node has opened at this manager's request, so that the manager can call
   * the node. Returns false if no call awaits that tunnel.
   */
  readonly acceptTunnel?: (socket: Duplex, tunnelId: string, identity: NodeIdentity) => boolean
  /**
   * Returns a node's current role, which may differ from the role in its certificate, or undefined for a removed node.
   * @param certificate the node's certificate. Absent if another manager forwarded the call.
   */
  readonly getRole: (identity: NodeIdentity, certificate?: Certificate) => NodeRole | undefined
}

/** The rules for who may open a path. */
type Access = Pick<SocketRoute, 'roles' | 'acceptsExpired' | 'acceptsRemoved' | 'acceptsDemoted'>

/** A node's open connection. */
interface Opened {
  readonly certificate: Certificate
  /** The roles that may keep the connection open. */
  readonly roles: readonly NodeRole[]
  /** Tells the node why the connection is about to be closed, and stops reading. Set only for a WebSocket. */
  readonly dismiss?: (code: number, reason: string) => void
}

const tunnelAccess: Access = { roles: ['manager', 'worker'] }
/** A call is refused if its node's rate limit would delay it longer than this. Callers time out after 5 seconds. */
const maxCallWaitMs = 4000
/** Applies separately to the TLS handshake and to the HTTP headers. Matches the agents' longest connect timeout. */
const waitTimeoutMs = 20_000
const timeoutCheckMs = 5000
/** How long a demoted manager's connections stay open, so that it can still receive the news of its demotion. */
const demotedGraceMs = 5000
/** Time that a rejected node gets to read the reason before its connection is cut. */
const closeGraceMs = 1000

/**
 * Serves the cluster port (2377 by default), over TLS with certificates from the cluster's CA. It accepts WebSockets
 * for agent sessions and Raft, RPCs ("calls") from nodes, and "tunnels", which nodes open so that a manager can call
 * them.
 * WebSockets and tunnels need a certificate with the right role. Some calls are open to anyone, because a joining node
 * has no certificate yet.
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
  readonly #calls: CallServer
  /** The upgraded connections. The value is undefined for a client without a certificate. */
  readonly #opened = new Map<Duplex, Opened | undefined>()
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
      connectionsCheckingInterval: timeoutCheckMs,
      keepAlive: true,
      keepAliveInitialDelay: keepAliveMs,
    })
    this.#server.maxConnections = limits.all
    this.#connections = new ConnectionCounter(limits)
    this.#shares = new FairShares(env)
    this.#calls = new CallServer(env, routes.calls)
    this.#webSockets = new Map([...routes.sockets].map(([path, route]) => [path, webSocketServers(route)]))
    this.#server.on('connection', (socket: Socket) => this.#connections.arrived(socket))
    this.#server.on('secureConnection', (socket: TLSSocket) => this.#authenticate(socket))
    this.#server.on('request', (request, response) => {
      // No call has a chunked body, and a flood of tiny chunks would block the event loop.
      if ('transfer-encoding' in request.headers) request.socket.destroy()
      else response.writeHead(404, { Connection: 'close' }).end()
    })
    this.#server.on('upgrade', (request: IncomingMessage, socket: TLSSocket, head: Buffer) =>
      this.#upgrade(request, socket, head),
    )
    limitPipelining(this.#server)
    this.#server.on('tlsClientError', (error: Error) => env.log.debug({ err: error }, 'TLS handshake failed'))
  }

  /**
   * Starts listening, and returns the address with the assigned port.
   * @throws {SwarmError} Unknown if the address is in use or does not belong to this machine.
   */
  async listen(address: HostPort): Promise<HostPort> {
    const bound = await listen(this.#server, address)
    this.#server.on('error', (error) => this.#env.log.error({ err: error }, 'the cluster port failed'))
    return bound
  }

  /** Uses renewed certificates for new connections. Existing connections stay open. */
  setCredentials(credentials: NodeCredentials): void {
    this.#rootPem = credentials.rootPem
    this.#server.setSecureContext(serverTlsOptions(credentials))
  }

  /** The paths and the names of the calls that this port serves. */
  get routes(): readonly string[] {
    const { sockets, calls, acceptTunnel } = this.#routes
    return [...sockets.keys(), ...(acceptTunnel ? [tunnelPath] : []), ...calls.map(({ call }) => call.name)]
  }

  /** Call this when nodes are removed or change roles. Closes the connections that they are no longer entitled to. */
  recheck(nodeIds: ReadonlySet<string>): void {
    this.#dismiss(nodeIds, false)
    this.#later(demotedGraceMs, () => this.#dismiss(nodeIds, true))
  }

  /** Closes the connections of removed (and optionally demoted) nodes. */
  #dismiss(nodeIds: ReadonlySet<string>, alsoDemoted: boolean): void {
    const dismissed: Duplex[] = []
    for (const [socket, opened] of this.#opened) {
      if (opened === undefined) continue
      const { certificate, roles, dismiss } = opened
      const identity = certificateIdentity(certificate)
      if (!nodeIds.has(identity.nodeId)) continue
      const role = this.#routes.getRole(identity, certificate)
      if (role === undefined) dismiss?.(CloseCode.NodeRemoved, removedText(identity))
      else if (alsoDemoted && !roles.includes(role)) dismiss?.(CloseCode.Refused, 'another role')
      else continue
      dismissed.push(socket)
    }
    if (dismissed.length === 0) return
    this.#later(closeGraceMs, () => {
      for (const socket of dismissed) socket.destroy()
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
    for (const socket of this.#opened.keys()) socket.destroy()
    await new Promise<void>((resolve) => {
      this.#server.close(() => resolve())
      this.#server.closeAllConnections()
      this.#connections.closeAnonymous()
    })
  }

  /** Marks a connection as authenticated if it has a certificate of this swarm, even an expired one. */
  #authenticate(socket: TLSSocket): void {
    const node = this.#identifyNode(socket)
    if (node === undefined || this.#connections.proven(socket, node)) return
    this.#env.log.warn({ node: node.nodeId }, 'a node has too many connections; closing the newest')
    socket.destroy()
  }

  #identifyNode(socket: TLSSocket): NodeIdentity | undefined {
    try {
      const certificate = this.#readCertificate(socket, true)
      return certificate && this.#applyCurrentRole(certificateIdentity(certificate), certificate)
    } catch {
      // Treat the client as anonymous. The route that it requests decides whether to report the invalid certificate.
      return undefined
    }
  }

  #upgrade(request: IncomingMessage, socket: TLSSocket, head: Buffer): void {
    socket.on('error', (error) =>
      this.#env.log.debug({ err: error }, 'lost the connection from another node'),
    )
    this.#opened.set(socket, undefined)
    socket.once('close', () => this.#opened.delete(socket))
    if (head.length > 0) socket.unshift(head)
    const [path = '', query = ''] = (request.url ?? '').split('?')
    try {
      if (path === callPath) this.#serveCalls(socket)
      else if (path === tunnelPath) this.#acceptTunnel(socket, query)
      else this.#acceptWebSocket(request, socket, path)
    } catch (error) {
      const status = hasCode(error, 'NotFound') ? '404 Not Found' : '403 Forbidden'
      // Destroy the socket, or the client could keep it open indefinitely.
      socket.end(refusedUpgrade(status, errorText(error)), () => socket.destroy())
    }
  }

  #serveCalls(socket: TLSSocket): void {
    const node = this.#identifyNode(socket)
    const certificate = node && this.#readCertificate(socket, true)
    if (node && certificate) this.#opened.set(socket, { certificate, roles: [node.role] })
    // A manager that is demoted or removed loses this connection, so its role need not be looked up for each call.
    const share = () => this.#getRateLimiter(node, callPath)
    const sender: Sender = {
      isAnonymous: node === undefined,
      identify: ({ acceptsExpired }, origin) => this.#identifyCaller(socket, acceptsExpired === true, origin),
      admit: (bytes) => this.#awaitShare(share(), bytes),
      charge: (bytes) => share()?.spend(bytesCost(bytes)),
    }
    void this.#calls.serve(socket, sender)
  }

  #acceptTunnel(socket: TLSSocket, tunnelId: string): void {
    const { certificate, identity } = this.#authorize(socket, tunnelAccess)
    if (this.#routes.acceptTunnel?.(socket, tunnelId, identity) !== true)
      throw new SwarmError('NotFound', 'nobody waits for this tunnel')
    this.#opened.set(socket, { certificate, roles: tunnelAccess.roles })
  }

  #acceptWebSocket(request: IncomingMessage, socket: TLSSocket, path: string): void {
    const route = this.#routes.sockets.get(path)
    const webSockets = this.#webSockets.get(path)
    if (route === undefined || webSockets === undefined)
      throw new SwarmError('NotFound', `no such path: ${path}`)
    const { certificate, identity } = this.#authorize(socket, route)
    const share = this.#getRateLimiter(identity, path)
    const server = webSockets[share === undefined ? 'managers' : 'limited']
    server.handleUpgrade(request, socket, Buffer.alloc(0), (webSocket) => {
      // Without an error listener, a malformed frame would crash the process. We cannot rely on the route's handler
      // to add one, because it may reject the node first.
      webSocket.on('error', (error) => this.#env.log.debug({ err: error }, 'a WebSocket failed'))
      if (share !== undefined) refusePings(webSocket)
      const dismiss = (code: number, reason: string) => {
        webSocket.close(code, reason)
        webSocket.pause()
      }
      this.#opened.set(socket, { certificate, roles: route.roles, dismiss })
      route.accept(webSocket, identity, socket.remoteAddress ?? '', share)
    })
  }

  /**
   * Returns a node's rate limiter, or undefined for managers and anonymous clients. Anonymous clients are already
   * slowed down by needing a new TLS handshake for each call.
   */
  #getRateLimiter(node: NodeIdentity | undefined, purpose: string): FairShare | undefined {
    return node === undefined || node.role === 'manager' ? undefined : this.#shares.of(node.nodeId, purpose)
  }

  /**
   * Checks that the peer may open a path, and returns its certificate and current identity.
   * @throws {SwarmError} PermissionDenied; Unauthenticated if the certificate is invalid.
   */
  #authorize(socket: TLSSocket, { roles, acceptsExpired, acceptsRemoved, acceptsDemoted }: Access) {
    const certificate = this.#readCertificate(socket, acceptsExpired === true)
    if (certificate === undefined)
      throw new SwarmError('PermissionDenied', 'a certificate of this swarm is needed')
    const identity = certificateIdentity(certificate)
    if (identity.clusterId !== this.#clusterId) {
      throw new SwarmError('PermissionDenied', 'the certificate is of another swarm')
    }
    const current = this.#routes.getRole(identity, certificate)
    if (current === undefined && acceptsRemoved !== true) {
      throw new SwarmError('PermissionDenied', `Permission denied: ${removedText(identity)}`)
    }
    const role = current ?? identity.role
    if (!roles.includes(acceptsDemoted ? identity.role : role)) {
      throw new SwarmError('PermissionDenied', `a node with the role ${role} may not make this request`)
    }
    return { certificate, identity: { ...identity, role } }
  }

  #readCertificate(socket: TLSSocket, acceptsExpired: boolean): Certificate | undefined {
    return acceptsExpired
      ? peerCertificate(socket, { rootPem: this.#rootPem, nowMs: this.#env.nowMs() })
      : peerCertificate(socket)
  }

  /** Waits until the node's rate limit allows a call. @throws {SwarmError} Unavailable if the wait is too long. */
  async #awaitShare(share: FairShare | undefined, bytes: number): Promise<void> {
    if (share === undefined) return
    const { waitMs } = share
    if (waitMs > maxCallWaitMs) {
      // Wait before returning the error. Otherwise, the rate-limited node would retry in a tight loop.
      await sleep(this.#env, closeGraceMs)
      throw new SwarmError('Unavailable', 'this node makes too many calls: try again later')
    }
    share.spend(callCost + bytesCost(bytes))
    if (waitMs > 0) await sleep(this.#env, waitMs)
  }

  /** Identifies the caller by its certificate or, if a manager forwarded the call, by `origin`. */
  #identifyCaller(socket: TLSSocket, acceptsExpired: boolean, origin: Origin | undefined): Caller {
    const certificate = this.#readCertificate(socket, acceptsExpired)
    const sender = certificate && this.#applyCurrentRole(certificateIdentity(certificate), certificate)
    if (origin === undefined)
      return { identity: sender, remoteAddress: socket.remoteAddress ?? '', isForwarded: false }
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
    // A node that forwards its own call must not claim a higher role than its certificate has.
    let identity: NodeIdentity | undefined = sender
    if (!isOwn) identity = origin.identity && this.#applyCurrentRole(origin.identity)
    return { identity, remoteAddress: origin.remoteAddress, isForwarded: true }
  }

  /**
   * Updates an identity with the node's current role. Returns undefined if the node was removed or is in another swarm.
   */
  #applyCurrentRole(identity: NodeIdentity, certificate?: Certificate): NodeIdentity | undefined {
    if (identity.clusterId !== this.#clusterId) return undefined
    const role = this.#routes.getRole(identity, certificate)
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
