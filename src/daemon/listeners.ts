import { once } from 'node:events'
import { chmodSync, chownSync, mkdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { createConnection, createServer, type Server, type Socket } from 'node:net'
import type { Server as HttpServer } from 'node:http'
import { dirname } from 'node:path'
import type { Duplex } from 'node:stream'
import { createServer as createTlsServer, TLSSocket } from 'node:tls'
import { connectionPair } from '../env/connection-pair.js'
import { tryOr } from '../env/expected-errors.js'
import { libc } from '../env/libc.js'
import type { Logger } from '../env/log.js'
import { systemFiles } from '../env/system-files.js'
import { anonymousCounter, type ConnectionCounter } from '../node/cluster-port/connection-limits.js'
import { localCallerName, loginCallerName } from '../model/access/access.js'
import type { ConnectionCaller, Callers } from '../routes/access/access-check.js'
import { createPeerUidLookup, type PeerUid } from '../worker/dataplane/netlink/peer-uid.js'
import { formatAddress } from './banner.js'
import type { DaemonConfig, ListenAddress, TlsFiles } from './config.js'
import { createContainerTest, type ContainerTest } from './container-cgroups.js'
import { handshakeTimeoutMs, refuse, createTlsAcceptor } from './handshake.js'
import { OptionError } from './options.js'
import type { BrowserPolicy } from '../routes/http/browsers.js'

type ListenerOptions = Partial<Pick<DaemonConfig, 'tls' | 'socketGroup' | 'allowsInsecureTcp'>> & {
  readonly callers?: Callers
  /** Where cgroup v2 may be mounted. */
  readonly cgroupRoots?: readonly string[]
}
type SocketName = 'unix socket' | 'container'
type Accept = (socket: Socket) => void

const SOL_SOCKET = 1
const SO_PEERCRED = 17
/** The content of `/proc/PID/loginuid` for a process without a login session: -1 as an unsigned 32-bit number. */
const noLoginUid = '4294967295'

/** Listens on all API addresses, and passes their connections to one shared HTTP server. */
export class Listeners {
  readonly #log: Logger
  readonly #http: HttpServer
  readonly #browserPolicy: BrowserPolicy
  readonly #options: ListenerOptions
  readonly #servers: Server[] = []
  readonly #sockets = new Set<Duplex>()
  readonly #unauthenticated = anonymousCounter(systemFiles)

  constructor(log: Logger, http: HttpServer, browserPolicy: BrowserPolicy, options: ListenerOptions) {
    this.#log = log
    this.#http = http
    this.#browserPolicy = browserPolicy
    this.#options = options
    // Node.js enforces request timeouts only after the `listening` event, and this HTTP server never listens itself.
    http.emit('listening')
  }

  /**
   * @param socketName what the audit log shows as the address of a unix socket's clients.
   * @returns the bound address, with the actual port.
   * @throws {OptionError} if it cannot be bound.
   */
  async listen(address: ListenAddress, socketName: SocketName = 'unix socket'): Promise<ListenAddress> {
    // Clients may half-close the connection after their last request and still wait for the response.
    const server = createServer({ allowHalfOpen: true }, (socket) => {
      this.#track(socket)
      void accepting.then((accept) => accept(socket))
    })
    if (address.kind === 'unix') await prepareSocketPath(address.path)
    await bind(server, address)
    server.on('error', (err) => this.#log.error({ err }, 'the API could not accept a connection'))
    const accepting = this.#getAcceptor(server, socketName)
    this.#servers.push(server)
    const bound = server.address()
    if (address.kind === 'unix') {
      const { socketGroup } = this.#options
      if (socketGroup !== undefined) chownSync(address.path, -1, socketGroup)
      // The daemon's own group gets no access. Containers often run with gid 0, and users may share a primary group.
      chmodSync(address.path, socketGroup === undefined ? 0o600 : 0o660)
      return address
    }
    if (address.kind !== 'tcp' || typeof bound !== 'object' || bound === null) return address
    return { ...address, port: bound.port }
  }

  /** Passes a connection to the HTTP server. `close` ends it. */
  serve(socket: Duplex, caller: ConnectionCaller): void {
    this.#track(socket)
    this.#options.callers?.set(socket, caller)
    this.#http.emit('connection', socket)
  }

  /** Opens a connection in memory. The HTTP server trusts it to come from no web page of another site. */
  connect(caller: ConnectionCaller): Duplex {
    const [near, far] = connectionPair(() => new Error('the connection was cut off'))
    this.#browserPolicy.trust(far)
    this.serve(far, caller)
    return near
  }

  #track(socket: Duplex): void {
    if (this.#sockets.has(socket)) return
    this.#sockets.add(socket)
    socket.on('error', () => socket.destroy()).once('close', () => this.#sockets.delete(socket))
  }

  /**
   * Returns a server's connection handler. The server must already be listening, because only then is it known whether
   * a socket from systemd is a unix or a TCP socket.
   */
  async #getAcceptor(server: Server, socketName: SocketName): Promise<Accept> {
    const { tls, allowsInsecureTcp = false } = this.#options
    const serve: Accept = (socket) =>
      this.serve(socket, { name: getCallerName(socket), from: socket.remoteAddress ?? socketName })
    const bound = server.address()
    // For a unix socket, `address()` returns its path, or null if the socket was passed in by systemd.
    if (bound === null || typeof bound === 'string')
      return (socket) => {
        this.#browserPolicy.trust(socket)
        // The user IDs of a container say nothing about the host's logins.
        const login = socketName === 'container' ? undefined : findPeerLogin(socket)
        this.serve(socket, {
          name: login === undefined ? localCallerName : loginCallerName(login),
          from: socketName,
        })
      }
    const secured = (next: Accept) =>
      tls === undefined ? next : createSecureAcceptor(tls, this.#unauthenticated, next)
    if (tls?.clientCa !== undefined) return secured(serve)
    const peerUid = allowsInsecureTcp ? undefined : createPeerUidLookup(server)
    const url = formatAddress({ kind: 'tcp', host: bound.address, port: bound.port })
    if (peerUid !== undefined) {
      const isContainer = createContainerTest(this.#options.cgroupRoots)
      if (isContainer === undefined)
        this.#log.warn(
          {},
          `${url} also serves containers in the host's network, because this host lacks cgroup v2: to keep them out, use a unix socket or --tlsverify`,
        )
      return secured(restrictToOwner(peerUid, isContainer ?? (() => false), this.#unauthenticated, serve))
    }
    this.#log.warn(
      {},
      `${url} has no --tlsverify: everyone who reaches it, including every user of this machine, gets root access through the engine`,
    )
    return secured(serve)
  }

  /**
   * Stops listening, and ends all connections, so that clients retry on a new one. Fastify would respond with 503 while
   * it closes, and that makes Traefik drop its routes.
   */
  close(): void {
    for (const server of this.#servers) server.close()
    for (const socket of this.#sockets) socket.destroy()
  }
}

/** Returns a connection handler that passes to `serve` only root and this process's user, outside of containers. */
function restrictToOwner(
  peerUid: PeerUid,
  isContainer: ContainerTest,
  unauthenticated: ConnectionCounter,
  serve: Accept,
): Accept {
  const owner = process.getuid?.() ?? 0
  const message = `this port serves only root and the user who started skepd (uid ${owner}), on this machine: to serve others, use a unix socket with --group, or --tlsverify, or --allow-insecure-tcp`
  const containerMessage =
    "this port serves no container: mount Docker's socket in it, or start skepd with --tlsverify or --allow-insecure-tcp"
  return (socket) => {
    const { uid, cgroupId } = peerUid(socket) ?? {}
    const isOwner = uid === 0 || uid === owner
    if (isOwner && (cgroupId === undefined || !isContainer(cgroupId))) return serve(socket)
    unauthenticated.arrived(socket)
    refuse(socket, '403 Forbidden', isOwner ? containerMessage : message)
  }
}

/** Returns a connection handler that performs the TLS handshake and then passes the socket to `serve`. */
function createSecureAcceptor(tls: TlsFiles, handshakes: ConnectionCounter, serve: Accept): Accept {
  const server = createTlsServer(tlsOptions(tls)).on('secureConnection', (socket) => {
    handshakes.admitted(socket)
    serve(socket)
  })
  // Node.js reports a handshake timeout, but does not close the socket.
  server.on('tlsClientError', (_, socket) => socket.destroy())
  return createTlsAcceptor(server, handshakes)
}

function getCallerName(socket: Socket): string {
  const name =
    socket instanceof TLSSocket && socket.authorized ? socket.getPeerCertificate().subject?.CN : undefined
  return name === undefined ? localCallerName : `CN=${String(name)}`
}

function tlsOptions(tls: TlsFiles) {
  const verify =
    tls.clientCa === undefined ? {} : { ca: tls.clientCa, requestCert: true, rejectUnauthorized: true }
  return {
    cert: tls.cert,
    key: tls.key,
    minVersion: 'TLSv1.2' as const,
    allowHalfOpen: true,
    handshakeTimeout: handshakeTimeoutMs,
    ...verify,
  }
}

/** Creates the socket's directory, and removes a stale socket file that a crashed daemon left behind. */
async function prepareSocketPath(path: string): Promise<void> {
  mkdirSync(dirname(path), { recursive: true })
  const stat = statSync(path, { throwIfNoEntry: false })
  if (stat === undefined) return
  if (!stat.isSocket())
    throw new OptionError(`cannot listen on unix://${path}: this file exists and is not a socket`)
  if (await acceptsConnections(path))
    throw new OptionError(`cannot listen on unix://${path}: another process uses this socket`)
  rmSync(path)
}

function acceptsConnections(path: string): Promise<boolean> {
  return new Promise((resolve) => {
    const probe = createConnection(path)
    probe.once('connect', () => {
      probe.destroy()
      resolve(true)
    })
    probe.once('error', () => resolve(false))
  })
}

async function bind(server: Server, address: ListenAddress): Promise<void> {
  await once(server.listen(address), 'listening').catch((cause: NodeJS.ErrnoException) => {
    const why = cause.code === 'EADDRINUSE' ? 'the address is already in use' : cause.message
    throw new OptionError(`cannot listen on ${formatAddress(address)}: ${why}`, { cause })
  })
}

/**
 * Asks the kernel who has opened a connection to a unix socket. After `sudo`, that is still the user who has logged in.
 * @returns the name in `/etc/passwd`, or else the user ID. Undefined on other systems than Linux.
 */
function findPeerLogin(
  socket: Socket & { readonly _handle?: { readonly fd: number } | null },
): string | undefined {
  // Node.js has no public way to a socket's descriptor.
  const fd = socket._handle?.fd
  if (process.platform !== 'linux' || fd === undefined) return undefined
  const credentials = new Uint32Array(3)
  libc.getsockopt(fd, SOL_SOCKET, SO_PEERCRED, credentials, Uint32Array.of(credentials.byteLength))
  const [pid, uid] = credentials
  // Trust the login ID only for root, because a process without a login session can set its own.
  const loginUid = uid === 0 ? readOrEmpty(`/proc/${pid}/loginuid`) : ''
  const id = loginUid === '' || loginUid === noLoginUid ? String(uid) : loginUid
  const entry = new RegExp(`^([^:\\n]+):[^:\\n]*:${id}:`, 'm').exec(readOrEmpty('/etc/passwd'))
  return entry?.[1] ?? id
}

/**
 * Returns '' if the file cannot be read, because the client's process may have ended, and a container may have no
 * /etc/passwd.
 */
const readOrEmpty = (path: string) => tryOr('', () => readFileSync(path, 'utf8'))
