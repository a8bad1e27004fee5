import { chmodSync, chownSync, rmSync, statSync, mkdirSync } from 'node:fs'
import { createConnection, createServer, type Server, type Socket } from 'node:net'
import type { Server as HttpServer } from 'node:http'
import { dirname } from 'node:path'
import { createServer as createTlsServer } from 'node:tls'
import type { Logger } from '../env/log.js'
import { systemFiles } from '../env/system-files.js'
import { anonymousCounter, type ConnectionCounter } from '../node/cluster-port/connection-limits.js'
import type { BrowserGuard } from '../routes/http/browsers.js'
import { peerUidsOf, type PeerUid } from '../worker/dataplane/netlink/peer-uid.js'
import { formatAddress } from './banner.js'
import type { DaemonConfig, ListenAddress, TlsFiles } from './config.js'
import { OptionError } from './options.js'

/** Applies only until a client is admitted. After that, the HTTP server's own timeouts apply. */
const handshakeTimeoutMs = 20_000
/** The reply to a client that sends plain HTTP to a TLS port. Behaviour: Go net/http, as dockerd serves it. */
const plainHttpResponse = 'HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n'

type ListenerOptions = Partial<Pick<DaemonConfig, 'tls' | 'socketGroup' | 'allowsInsecureTcp'>>
type Accept = (socket: Socket) => void

/** Listens on all API addresses, and passes their connections to one shared HTTP server. */
export class Listeners {
  readonly #log: Logger
  readonly #http: HttpServer
  readonly #guard: BrowserGuard
  readonly #options: ListenerOptions
  readonly #servers: Server[] = []
  readonly #sockets = new Set<Socket>()
  readonly #strangers = anonymousCounter(systemFiles)

  constructor(log: Logger, http: HttpServer, guard: BrowserGuard, options: ListenerOptions) {
    this.#log = log
    this.#http = http
    this.#guard = guard
    this.#options = options
    // Node.js enforces request timeouts only after the `listening` event, and this HTTP server never listens itself.
    http.emit('listening')
  }

  /** @returns the bound address, with the actual port. @throws {OptionError} if it cannot be bound. */
  async listen(address: ListenAddress): Promise<ListenAddress> {
    // Clients may half-close the connection after their last request and still wait for the response.
    const server = createServer({ allowHalfOpen: true }, (socket) => {
      this.#sockets.add(socket)
      socket.on('error', () => socket.destroy()).once('close', () => this.#sockets.delete(socket))
      void accepting.then((accept) => accept(socket))
    })
    if (address.kind === 'unix') await prepareSocketPath(address.path)
    await bind(server, address)
    const accepting = this.#acceptorOf(server)
    this.#servers.push(server)
    const bound = server.address()
    if (address.kind === 'unix') {
      const { socketGroup } = this.#options
      if (socketGroup !== undefined) chownSync(address.path, -1, socketGroup)
      // The daemon's own group gets no access. Containers often run with gid 0, and users may share a primary group.
      chmodSync(address.path, socketGroup === undefined ? 0o600 : 0o660)
      return address
    }
    return address.kind === 'tcp' && typeof bound === 'object' && bound !== null
      ? { ...address, port: bound.port }
      : address
  }

  /** Returns the connection handler of a listening server. Only now is the kind of a socket from systemd known. */
  async #acceptorOf(server: Server): Promise<Accept> {
    const { tls, allowsInsecureTcp = false } = this.#options
    const serve: Accept = (socket) => void this.#http.emit('connection', socket)
    const bound = server.address()
    // For a unix socket, `address()` returns its path, or null if the socket was passed in by systemd.
    if (bound === null || typeof bound === 'string')
      return (socket) => {
        this.#guard.trust(socket)
        serve(socket)
      }
    const secured = (next: Accept) => (tls === undefined ? next : withTls(tls, this.#strangers, next))
    if (tls?.clientCa !== undefined) return secured(serve)
    const peerUid = allowsInsecureTcp ? undefined : peerUidsOf(server)
    if (peerUid !== undefined) return secured(onlyForOwner(peerUid, this.#strangers, serve))
    const url = formatAddress({ kind: 'tcp', host: bound.address, port: bound.port })
    this.#log.warn(
      {},
      `${url} has no --tlsverify: everyone who reaches it, including every user of this machine, gets root access through the engine`,
    )
    return secured(serve)
  }

  /** Stops listening, and ends all connections. */
  close(): void {
    for (const server of this.#servers) server.close()
    for (const socket of this.#sockets) socket.destroy()
  }
}

/** Returns a connection handler that passes only the connections of root and of this process's user to `serve`. */
function onlyForOwner(peerUid: PeerUid, strangers: ConnectionCounter, serve: Accept): Accept {
  const owner = process.getuid?.() ?? 0
  const message = `this port serves only root and the user who started skepd (uid ${owner}), on this machine: to serve others, use a unix socket with --group, or --tlsverify, or --allow-insecure-tcp`
  const body = `${JSON.stringify({ message })}\n`
  const refusal = `HTTP/1.1 403 Forbidden\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\nConnection: close\r\n\r\n${body}`
  return (socket) => {
    const uid = peerUid(socket)
    if (uid === 0 || uid === owner) return serve(socket)
    strangers.arrived(socket)
    socket.setTimeout(handshakeTimeoutMs, () => socket.destroy())
    // Wait for the request, because Docker's client drops a response that comes before it.
    socket.once('data', () => socket.end(refusal)).on('error', () => socket.destroy())
  }
}

/** Returns a connection handler that performs the TLS handshake and then passes the socket to `serve`. */
function withTls(tls: TlsFiles, handshakes: ConnectionCounter, serve: Accept): Accept {
  const server = createTlsServer(tlsOptions(tls)).on('secureConnection', (socket) => {
    handshakes.admitted(socket)
    serve(socket)
  })
  // Node.js reports a handshake timeout, but does not close the socket.
  server.on('tlsClientError', (_, socket) => socket.destroy())
  return (socket) => {
    handshakes.arrived(socket)
    socket.setTimeout(handshakeTimeoutMs, () => socket.destroy())
    socket.once('readable', () => {
      const start: unknown = socket.read()
      if (!(start instanceof Buffer)) socket.destroy()
      // Drain the rest of the request, because closing with unread data would cut off the response.
      else if (isPlainHttp(start)) socket.resume().end(plainHttpResponse)
      else {
        socket.setTimeout(0)
        socket.unshift(start)
        server.emit('connection', socket)
      }
    })
  }
}

/** An HTTP request starts with a method name. A TLS record starts with a type byte, which is never a letter. */
function isPlainHttp(start: Buffer): boolean {
  return /^[A-Z]/.test(start.toString('latin1', 0, 1))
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

function bind(server: Server, address: ListenAddress): Promise<void> {
  const name = formatAddress(address)
  return new Promise((resolve, reject) => {
    server.once('error', (error: NodeJS.ErrnoException) => {
      const why = error.code === 'EADDRINUSE' ? 'the address is already in use' : error.message
      reject(new OptionError(`cannot listen on ${name}: ${why}`, { cause: error }))
    })
    server.once('listening', () => resolve())
    if (address.kind === 'unix') server.listen(address.path)
    else if (address.kind === 'fd') server.listen({ fd: address.fd })
    else server.listen(address.port, address.host)
  })
}
