import { Server } from 'node:http'
import type { ServerOptions } from 'node:https'
import type { AddressInfo } from 'node:net'
import type { ConnectionOptions, SecureContextOptions } from 'node:tls'
import type { TlsNetwork } from '../../../src/env/io.js'
import type { Web } from '../../../src/env/web.js'
import { verifyPeer } from './handshake.js'
import { SimulatedSocket, systemError, type Links } from './socket.js'
import type { Life, World } from './world.js'

/** A process's sockets and ports. */
interface Attachment {
  readonly address: string
  readonly life: Life
  readonly sockets: Set<SimulatedSocket>
  readonly servers: Map<number, SimulatedServer>
}

const synRetryMs = 1000

/** The network between the machines. Each direction of a link can be cut or slowed. */
export class SimulatedNetwork implements Links {
  /** The servers outside the swarm. A test replaces the methods. */
  web: Web = {
    resolveAddresses: () => Promise.resolve([]),
    connect: () => Promise.reject(new Error('connection refused')),
    request: () => Promise.reject(new Error('no such host')),
  }
  /** Directions, as `FROM>TO`. */
  readonly cut = new Set<string>()
  /** Addresses of machines without power. */
  readonly dark = new Set<string>()
  /** Additional latency of a machine's links, by address. */
  readonly delaysMs = new Map<string, number>()
  readonly #world: World
  readonly #attachments = new Map<string, Attachment>()
  #lastPort = 0

  constructor(world: World) {
    this.#world = world
  }

  reaches(from: string, to: string): boolean {
    return !this.dark.has(from) && !this.dark.has(to) && !this.cut.has(`${from}>${to}`)
  }

  latencyMs(from: string, to: string): number {
    if (from === to) return 0.05
    return (
      this.#world.chance.between(2, 20) / 10 + (this.delaysMs.get(from) ?? 0) + (this.delaysMs.get(to) ?? 0)
    )
  }

  /** The network of a new process on the machine with this address. */
  attach(address: string, life: Life): TlsNetwork {
    const own: Attachment = { address, life, sockets: new Set(), servers: new Map() }
    this.#attachments.set(address, own)
    return {
      createServer: (options) => new SimulatedServer(options, own.servers),
      connect: (options) => this.#connect(own, options),
      interfaces: () => [{ name: 'eth0', addresses: [address], isLoopback: false, isDevice: true }],
    }
  }

  /** The process on this machine has ended. */
  detach(address: string): void {
    for (const socket of this.#attachments.get(address)?.sockets ?? [])
      socket.abandon(!this.dark.has(address))
    this.#attachments.delete(address)
  }

  #socket(own: Attachment, remote: string, isAccepted: boolean): SimulatedSocket {
    const socket = new SimulatedSocket(this.#world, this, own.life, [own.address, remote], isAccepted)
    own.sockets.add(socket)
    return socket.once('close', () => own.sockets.delete(socket))
  }

  #connect(own: Attachment, options: ConnectionOptions): SimulatedSocket {
    const { address: from, life } = own
    const to = options.host === '127.0.0.1' ? from : (options.host ?? '')
    const client = this.#socket(own, to, false)
    const attempt = (retryMs: number) => {
      if (client.destroyed) return
      if (
        !this.reaches(from, to) ||
        !this.reaches(to, from) ||
        this.#attachments.get(to)?.life.isSuspended === true
      ) {
        life.after(retryMs, () => attempt(2 * retryMs))
        return
      }
      const other = this.#attachments.get(to)
      const server = other?.servers.get(Number(options.port))
      if (other === undefined || server === undefined) {
        client.destroy(systemError('ECONNREFUSED'))
        return
      }
      const handshake = verifyPeer(options, server.context, life.nowMs())
      if (handshake.error !== undefined && options.rejectUnauthorized !== false) {
        client.destroy(systemError(handshake.error))
        return
      }
      const accepted = this.#socket(other, from, true)
      accepted.remotePort = ++this.#lastPort
      accepted.establish(client, verifyPeer(server.context, options, other.life.nowMs()))
      server.accept(accepted)
      client.establish(accepted, handshake)
      client.emit('secureConnect')
    }
    // TCP and TLS need two round trips.
    life.after(4 * this.latencyMs(from, to), () => attempt(synRetryMs))
    return client
  }
}

/** A real HTTP server that gets its connections from the simulated network. */
class SimulatedServer extends Server {
  context: SecureContextOptions
  readonly #keepAliveMs: number | undefined
  readonly #ports: Map<number, SimulatedServer>
  readonly #sockets = new Set<SimulatedSocket>()
  #port = 0

  constructor(options: ServerOptions, ports: Map<number, SimulatedServer>) {
    super({ keepAliveTimeout: options.keepAliveTimeout })
    this.context = options
    this.#keepAliveMs = options.keepAliveInitialDelay
    this.#ports = ports
  }

  setSecureContext(context: SecureContextOptions): void {
    this.context = context
  }

  accept(socket: SimulatedSocket): void {
    this.#sockets.add(socket)
    socket.once('close', () => this.#sockets.delete(socket))
    if (this.#keepAliveMs !== undefined) socket.setKeepAlive(true, this.#keepAliveMs)
    this.emit('connection', socket)
    this.emit('secureConnection', socket)
  }

  override listen(...[port, , onListening]: unknown[]): this {
    this.#port = Number(port)
    if (this.#ports.has(this.#port)) queueMicrotask(() => this.emit('error', systemError('EADDRINUSE')))
    else {
      this.#ports.set(this.#port, this)
      queueMicrotask(onListening as () => void)
    }
    return this
  }

  override address(): AddressInfo {
    return { address: '0.0.0.0', family: 'IPv4', port: this.#port }
  }

  override close(onClosed: () => void): this {
    if (this.#ports.get(this.#port) === this) this.#ports.delete(this.#port)
    queueMicrotask(onClosed)
    return this
  }

  override closeAllConnections(): void {
    for (const socket of this.#sockets) socket.destroy()
  }
}
