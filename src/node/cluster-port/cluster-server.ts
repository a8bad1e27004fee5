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

/**
 * Takes over a WebSocket whose other end has proven who it is.
 * @param share of the node on this path. Undefined for a manager.
 */
export type SocketHandler = (
  socket: WebSocket,
  identity: NodeIdentity,
  remoteAddress: string,
  share: FairShare | undefined,
) => void

/** One path of the cluster port. */
export interface SocketRoute {
  /** Roles that may open it. */
  readonly roles: readonly NodeRole[]
  readonly accept: SocketHandler
  /** The longest message of a manager. Default: `maxAgentMessageBytes`. */
  readonly maxMessageBytes?: number
  /** The same for other nodes. */
  readonly maxLimitedBytes?: number
  /** Gets one message of those nodes per turn of the event loop. One read can contain thousands. */
  readonly takesTurns?: true
  /** Also open to certificates whose time is over: raft elects a leader before anybody can get a new one. */
  readonly takesExpired?: true
  /** Tells removed nodes so in its own way. Elsewhere they are refused. */
  readonly takesRemoved?: true
}

/** Answers one call. What it throws is told to the caller, with its code if it is a `SwarmError`. */
export type CallHandler = (args: unknown, caller: Caller) => Promise<unknown>

export interface ClusterRoutes {
  /** By path, such as `/session`. */
  readonly sockets: ReadonlyMap<string, SocketRoute>
  /** By name. */
  readonly calls: ReadonlyMap<string, CallHandler>
  /** Calls that may be made with a certificate whose time is over, too: for the next one. */
  readonly expiredMayCall?: ReadonlySet<string>
  /**
   * The role in which a node may act now, whatever its certificate says; undefined for one that was removed.
   * @param certificate of the node; absent where another manager names the node.
   */
  readonly roleOf: (identity: NodeIdentity, certificate?: Certificate) => NodeRole | undefined
}

/** A WebSocket that is open. */
interface Opened {
  readonly route: SocketRoute
  readonly certificate: Certificate
}

/** Longest request from a client without a certificate. A certificate request has 500 bytes. */
const maxAnonymousBodyBytes = 16 * 1024
const maxNodeBodyBytes = 256 * 1024
/** Managers pass on what clients write. */
const maxManagerBodyBytes = 8 * 1024 * 1024
/** For callers that are not managers. The heaviest call has the 256 names of a container. */
const maxBodyWeight = 1024
/** A call that would wait longer for its node's share is refused. Callers give up after 5 seconds. */
const maxCallWaitMs = 4000
const requestTimeoutMs = 30_000
/** For the TLS handshake, and then for the head of a request: as long as an agent waits for a busy manager. */
const waitTimeoutMs = 20_000
const timeoutCheckMs = 5000
/** A demoted manager learns of that on one of its connections, and then ends those of a manager itself. */
const demotedGraceMs = 5000
/** A node that is turned away has so long to read why. */
const farewellMs = 1000
/** Managers keep connections to the leader for further calls, and close idle ones themselves. */
const keepAliveTimeoutMs = 60_000

/**
 * The one port of cluster traffic: TLS with certificates of the cluster's own CA. Behind it are WebSockets by
 * path, for who has a certificate of the right role, and calls, some of which anybody may make: a node that
 * joins has no certificate yet.
 */
export class ClusterServer {
  readonly #env: IoEnv
  readonly #clusterId: string
  readonly #routes: ClusterRoutes
  readonly #server: ReturnType<TlsNetwork['createServer']>
  readonly #connections: ConnectionCounter
  #rootPem: string
  /** By path. */
  readonly #webSockets: ReadonlyMap<string, Record<'managers' | 'limited', WebSocketServer>>
  readonly #shares: FairShares
  /** Connections that may not make a call now. */
  readonly #busy = new WeakSet<Socket>()
  readonly #opened = new Map<WebSocket, Opened>()
  /** Cancel what is to come. */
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
    this.#server.on('secureConnection', (socket: TLSSocket) => this.#greet(socket))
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
   * @returns the address with the real port.
   * @throws {SwarmError} Unknown when the address is taken or not this machine's.
   */
  async listen(address: HostPort): Promise<HostPort> {
    const bound = await listen(this.#server, address)
    this.#server.on('error', (error) =>
      this.#env.log.error({ err: error.message }, 'the cluster port failed'),
    )
    return bound
  }

  /** Certificates that were renewed; connections that exist stay. */
  setCredentials(credentials: NodeCredentials): void {
    this.#rootPem = credentials.rootPem
    this.#server.setSecureContext(serverTlsOptions(credentials))
  }

  /** Paths of WebSockets and names of calls that this port serves. */
  get paths(): readonly string[] {
    const calls = [...this.#routes.calls.keys()].map((name) => `${callPrefix}${name}`)
    return [...this.#routes.sockets.keys(), ...calls]
  }

  /** These nodes were removed or have another role: ends connections that they may no longer have. */
  recheck(nodeIds: ReadonlySet<string>): void {
    this.#dismiss(nodeIds, false)
    this.#later(demotedGraceMs, () => this.#dismiss(nodeIds, true))
  }

  /** Ignores everything that the other end sends from now on. */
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
    this.#later(farewellMs, () => {
      for (const socket of dismissed) socket.terminate()
    })
  }

  /** Unless the port is closed by then. */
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
      this.#connections.endStrangers()
    })
  }

  /** Nodes of this swarm are no strangers, however old their certificates are. */
  #greet(socket: TLSSocket): void {
    const node = this.#member(socket)
    if (node === undefined || this.#connections.proven(socket, node)) return
    this.#env.log.warn({ node: node.nodeId }, 'a node has too many connections; closing the newest')
    socket.destroy()
  }

  #member(socket: TLSSocket): NodeIdentity | undefined {
    try {
      const certificate = this.#certificate(socket, true)
      return certificate && this.#present(certificateIdentity(certificate), certificate)
    } catch {
      // The path decides whether, and how, the client learns that its certificate is invalid.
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
      certificate = this.#shown(socket as TLSSocket, route)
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
        // A route that turns the node away does not listen, and a bad frame would end the process.
        webSocket.on('error', (error) => this.#env.log.debug({ err: error.message }, 'a WebSocket failed'))
        if (share !== undefined) refusePings(webSocket)
        this.#opened.set(webSocket, { route, certificate })
        webSocket.once('close', () => this.#opened.delete(webSocket))
        route.accept(webSocket, identity, request.socket.remoteAddress ?? '', share)
      },
    )
  }

  /** Managers have no limit. Neither have strangers, who pay for each call with a TLS handshake. */
  #shareOf(node: NodeIdentity | undefined, purpose: string): FairShare | undefined {
    return node === undefined || node.role === 'manager' ? undefined : this.#shares.of(node.nodeId, purpose)
  }

  /** @throws {SwarmError} PermissionDenied, Unauthenticated. */
  #shown(socket: TLSSocket, { takesExpired }: SocketRoute): Certificate {
    const certificate = this.#certificate(socket, takesExpired === true)
    if (certificate !== undefined) return certificate
    throw new SwarmError('PermissionDenied', 'a certificate of this swarm is needed')
  }

  /** @throws {SwarmError} PermissionDenied. */
  #authorize(certificate: Certificate, { roles, takesRemoved }: SocketRoute): NodeIdentity {
    const identity = certificateIdentity(certificate)
    if (identity.clusterId !== this.#clusterId) {
      throw new SwarmError('PermissionDenied', 'the certificate is of another swarm')
    }
    const present = this.#routes.roleOf(identity, certificate)
    if (present === undefined && takesRemoved !== true) {
      throw new SwarmError('PermissionDenied', `Permission denied: ${removedText(identity)}`)
    }
    const role = present ?? identity.role
    if (!roles.includes(role)) {
      throw new SwarmError('PermissionDenied', `a node with the role ${role} may not make this request`)
    }
    return { ...identity, role }
  }

  #certificate(socket: TLSSocket, takesExpired: boolean): Certificate | undefined {
    return takesExpired
      ? peerCertificate(socket, { rootPem: this.#rootPem, nowMs: this.#env.nowMs() })
      : peerCertificate(socket)
  }

  #call(request: IncomingMessage, response: ServerResponse): void {
    request.on('error', (error) =>
      this.#env.log.debug({ err: error.message }, 'a call from another node was interrupted'),
    )
    const { socket } = request
    // No node sends a call before the last one has its response, or a body in chunks. One read could hold thousands.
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
    // A node that joins asks once or twice, and needs no connection for more.
    const isStranger = this.#connections.isStranger(socket)
    const url = request.url ?? ''
    const name = url.startsWith(callPrefix) ? url.slice(callPrefix.length) : ''
    const handler = this.#routes.calls.get(name)
    if (handler === undefined || request.method !== 'POST') {
      response.writeHead(404, { Connection: 'close' }).end()
      return
    }
    this.#answer(name, handler, request).then(
      (body) => respond(200, body, isStranger),
      (error: unknown) => {
        if (!(error instanceof SwarmError)) {
          this.#env.log.error({ err: errorText(error), call: url }, 'a cluster call failed')
        }
        // A call that was refused before its body was read has not been charged.
        respond(400, JSON.stringify(encodeError(error)), isStranger || !request.readableEnded)
      },
    )
  }

  /** @returns the response as JSON. */
  async #answer(name: string, handler: CallHandler, request: IncomingMessage): Promise<string> {
    const caller = this.#caller(request, this.#routes.expiredMayCall?.has(name) === true)
    const share = this.#shareOf(caller.sender, callPrefix)
    if (share !== undefined) await this.#awaitShare(share, Number(request.headers['content-length'] ?? 0))
    const result = await handler(await readJson(request, caller.sender), caller)
    const body = JSON.stringify({ result: result ?? null })
    share?.spend(bytesCost(body.length))
    return body
  }

  /** @throws {SwarmError} Unavailable. */
  async #awaitShare(share: FairShare, bytes: number): Promise<void> {
    const { waitMs } = share
    if (waitMs > maxCallWaitMs) {
      // Without the wait, the node would ask again at once.
      await sleep(this.#env, farewellMs)
      throw new SwarmError('Unavailable', 'this node makes too many calls: try again later')
    }
    share.spend(callCost + bytesCost(Math.min(bytes, maxNodeBodyBytes)))
    if (waitMs > 0) await sleep(this.#env, waitMs)
  }

  /**
   * The caller: the node in the certificate, or the one for which a manager passes on the call. A caller without a
   * valid certificate of this swarm has no identity.
   */
  #caller(request: IncomingMessage, takesExpired: boolean): Caller {
    const certificate = this.#certificate(request.socket as TLSSocket, takesExpired)
    const sender = certificate && this.#present(certificateIdentity(certificate), certificate)
    const remoteAddress = request.socket.remoteAddress ?? ''
    const header = request.headers[originHeader]
    if (typeof header !== 'string') return { identity: sender, sender, remoteAddress, isForwarded: false }
    const origin = decodeOrigin(header)
    // A manager that was demoted still asks itself for its next certificate.
    const isOwn = sender !== undefined && origin.identity?.nodeId === sender.nodeId
    if (sender?.role !== 'manager' && !isOwn) {
      const wasManager = certificate !== undefined && certificateIdentity(certificate).role === 'manager'
      throw new SwarmError(
        wasManager ? 'Unavailable' : 'PermissionDenied',
        'only managers may forward requests',
      )
    }
    return {
      identity: origin.identity && this.#present(origin.identity),
      sender,
      remoteAddress: origin.remoteAddress,
      isForwarded: true,
    }
  }

  /** The node in its present role; undefined for one that was removed, or is of another swarm. */
  #present(identity: NodeIdentity, certificate?: Certificate): NodeIdentity | undefined {
    if (identity.clusterId !== this.#clusterId) return undefined
    const role = this.#routes.roleOf(identity, certificate)
    return role && { ...identity, role }
  }
}

function webSocketServers({
  maxMessageBytes = maxAgentMessageBytes,
  maxLimitedBytes = maxAgentMessageBytes,
  takesTurns,
}: SocketRoute) {
  const options = { noServer: true, clientTracking: false, perMessageDeflate: false }
  return {
    managers: new WebSocketServer({ ...options, maxPayload: maxMessageBytes }),
    limited: new WebSocketServer({
      ...options,
      ...limitedSocketOptions,
      maxPayload: maxLimitedBytes,
      allowSynchronousEvents: takesTurns !== true,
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

/** @throws {SwarmError} InvalidArgument. */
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

/** Answers, and closes: the client would otherwise keep the connection for as long as it likes. */
function refuse(socket: Duplex, status: string, text: string): void {
  const body = JSON.stringify({ message: text })
  socket.end(
    `HTTP/1.1 ${status}\r\nContent-Type: application/json\r\n` +
      `Content-Length: ${Buffer.byteLength(body)}\r\nConnection: close\r\n\r\n${body}`,
    () => socket.destroy(),
  )
}
