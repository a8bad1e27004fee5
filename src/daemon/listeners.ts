import { chmodSync, chownSync, rmSync, statSync, mkdirSync } from 'node:fs'
import { createConnection, createServer, type Server, type Socket } from 'node:net'
import type { Server as HttpServer } from 'node:http'
import { dirname } from 'node:path'
import { createServer as createTlsServer } from 'node:tls'
import { systemFiles } from '../env/system-files.js'
import { anonymousCounter, type ConnectionCounter } from '../node/cluster-port/connection-limits.js'
import type { BrowserGuard } from '../routes/http/browsers.js'
import { formatAddress } from './banner.js'
import type { ListenAddress, TlsFiles } from './config.js'
import { OptionError } from './options.js'

/** For a TLS handshake. Afterwards the HTTP server's own limits hold. */
const handshakeTimeoutMs = 20_000
/** Behaviour: Go net/http, as dockerd serves it. */
const plainHttpResponse = 'HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n'

/**
 * All addresses of the API at once: each is a socket server that hands its connections to one HTTP
 * server, which itself listens nowhere.
 */
export class Listeners {
  readonly #http: HttpServer
  readonly #guard: BrowserGuard
  readonly #tls: TlsFiles | undefined
  readonly #socketGroup: number | undefined
  readonly #servers: Server[] = []
  readonly #sockets = new Set<Socket>()
  readonly #handshakes = anonymousCounter(systemFiles)

  /** @param socketGroup group ID of unix sockets. */
  constructor(http: HttpServer, guard: BrowserGuard, tls: TlsFiles | undefined, socketGroup?: number) {
    this.#http = http
    this.#guard = guard
    this.#tls = tls
    this.#socketGroup = socketGroup
    // Node.js only looks for requests that never end once a server listens, which this one has others do for it.
    http.emit('listening')
  }

  /**
   * @returns the address as bound, with the real port.
   * @throws {OptionError} when it is taken or may not be bound.
   */
  async listen(address: ListenAddress): Promise<ListenAddress> {
    let isUnix = false
    const serve = (socket: Socket) => {
      if (isUnix) this.#guard.trust(socket)
      this.#http.emit('connection', socket)
    }
    const accept =
      address.kind === 'tcp' && this.#tls !== undefined ? secured(this.#tls, this.#handshakes, serve) : serve
    // Clients half-close after their last request, and still wait for the answer.
    const server = createServer({ allowHalfOpen: true }, (socket) => {
      this.#sockets.add(socket)
      socket.once('close', () => this.#sockets.delete(socket))
      accept(socket)
    })
    if (address.kind === 'unix') await makeRoomForSocket(address.path)
    await bind(server, address)
    this.#servers.push(server)
    const bound = server.address()
    // `address()` returns the path of a unix socket, or null if systemd opened it.
    isUnix = bound === null || typeof bound === 'string'
    if (address.kind === 'unix') {
      chmodSync(address.path, 0o660)
      if (this.#socketGroup !== undefined) chownSync(address.path, -1, this.#socketGroup)
      return address
    }
    return address.kind === 'tcp' && typeof bound === 'object' && bound !== null
      ? { ...address, port: bound.port }
      : address
  }

  /** No new connections from now on. */
  stopAccepting(): void {
    for (const server of this.#servers) server.close()
  }

  /** Cuts every connection that is still open. */
  destroyConnections(): void {
    for (const socket of this.#sockets) socket.destroy()
  }
}

/** @returns what takes a connection, and hands it to `serve` after the TLS handshake. */
function secured(
  tls: TlsFiles,
  handshakes: ConnectionCounter,
  serve: (socket: Socket) => void,
): (socket: Socket) => void {
  const server = createTlsServer(tlsOptions(tls)).on('secureConnection', (socket) => {
    handshakes.admitted(socket)
    serve(socket)
  })
  // Node.js only reports the timeout of a handshake.
  server.on('tlsClientError', (_, socket) => socket.destroy())
  return (socket) => {
    handshakes.arrived(socket)
    socket.on('error', () => socket.destroy())
    socket.setTimeout(handshakeTimeoutMs, () => socket.destroy())
    socket.once('readable', () => {
      const start: unknown = socket.read()
      if (!(start instanceof Buffer)) socket.destroy()
      // The rest of the request is read too: closing before would cut off the answer.
      else if (isPlainHttp(start)) socket.resume().end(plainHttpResponse)
      else {
        socket.setTimeout(0)
        socket.unshift(start)
        server.emit('connection', socket)
      }
    })
  }
}

/** HTTP starts with the name of a method, TLS with the number of a record type, which is no letter. */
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

/** A socket file that nobody listens on is left from a daemon that died: it goes. */
async function makeRoomForSocket(path: string): Promise<void> {
  mkdirSync(dirname(path), { recursive: true })
  const stat = statSync(path, { throwIfNoEntry: false })
  if (stat === undefined) return
  if (!stat.isSocket())
    throw new OptionError(`cannot listen on unix://${path}: this file exists and is not a socket`)
  if (await answers(path))
    throw new OptionError(`cannot listen on unix://${path}: another process uses this socket`)
  rmSync(path)
}

function answers(path: string): Promise<boolean> {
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
