import type { Socket } from 'node:net'
import type { Env } from '../../env/env.js'
import type { NetworkTables } from '../../model/data-path.js'
import type { LocalEndpoint } from '../local-endpoint.js'
import { askersOf, type Asker } from './askers.js'
import type { DnsTransport } from './exchange.js'
import { DnsForwarder } from './forwarder.js'
import { HostResolvers } from './host-resolvers.js'
import { answer, rcode, readQuery, refusal, type DnsQuery, type RecordType } from './messages.js'
import { resolve } from './resolve.js'
import { openSockets, type NameSockets } from './sockets.js'
import { readFrames, writeFrame } from './tcp-frames.js'

/** The port that containers ask. */
export const dnsPort = 53

export interface NameServerOptions {
  readonly address: string
  /** Also the port at which other servers are asked. */
  readonly port: number
  /** The host's `/etc/resolv.conf`. */
  readonly resolvConf: string
}

const maxConnections = 1024
const idleConnectionMs = 10_000
const longestTcpMessage = 65_535

/**
 * The DNS server of this node's containers. It listens in the host's namespace at the gateway of all legs; so the source
 * of a query says which container asks, and thus which networks' names it may know.
 */
export class NameServer {
  readonly #env: Env
  readonly #options: NameServerOptions
  readonly #resolvers: HostResolvers
  readonly #forwarder: DnsForwarder
  #askers: ReadonlyMap<string, Asker> = new Map()
  #sockets: NameSockets | undefined
  #opening: Promise<boolean> | undefined
  #isClosed = false
  readonly #connections = new Set<Socket>()

  constructor(env: Env, options: NameServerOptions) {
    this.#env = env
    this.#options = options
    this.#resolvers = new HostResolvers(env, options.resolvConf)
    this.#forwarder = new DnsForwarder(env)
  }

  /** Answers from these from now on. */
  update(tables: NetworkTables | undefined, endpoints: readonly LocalEndpoint[]): void {
    this.#askers = askersOf(tables, endpoints)
  }

  /**
   * Where the server listens, undefined if nowhere. It is not the usual port if a program of the host holds that at all
   * addresses, as dnsmasq may; then packets to the usual port must be redirected to this one.
   */
  get port(): number | undefined {
    return this.#sockets?.port
  }

  /**
   * Does nothing if the server listens already, so it can be called in each control loop.
   * @returns whether it began to listen.
   * @throws the system's error, such as `EADDRNOTAVAIL` while no device has the address.
   */
  async listen(): Promise<boolean> {
    if (this.#sockets !== undefined) return false
    this.#opening ??= this.#open().finally(() => {
      this.#opening = undefined
    })
    return this.#opening
  }

  async #open(): Promise<boolean> {
    const sockets = await this.#openSockets()
    if (this.#isClosed) {
      sockets.udp.close()
      sockets.tcp.close()
      return false
    }
    this.#sockets = sockets
    const { udp, tcp } = sockets
    const failed = (error: Error) => {
      this.#env.log.warn({ error }, 'names: socket failed; opening it again')
      this.#closeSockets()
    }
    udp.on('error', failed).on('message', (message, { address, port }) => {
      this.#handle('udp', address, message, (reply) => {
        udp.send(reply, port, address, (error) => {
          if (error) this.#env.log.debug({ error, address }, 'names: could not send a reply')
        })
      })
    })
    tcp.maxConnections = maxConnections
    tcp.on('error', failed).on('connection', (socket) => this.#serve(socket))
    return true
  }

  close(): void {
    this.#isClosed = true
    this.#closeSockets()
    for (const socket of this.#connections) socket.destroy()
    this.#forwarder.close()
  }

  async #openSockets(): Promise<NameSockets> {
    const { address, port } = this.#options
    try {
      return await openSockets(address, port)
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EADDRINUSE') throw error
      return await openSockets(address, 0)
    }
  }

  #closeSockets(): void {
    this.#sockets?.udp.close()
    this.#sockets?.tcp.close()
    this.#sockets = undefined
  }

  #serve(socket: Socket): void {
    const { remoteAddress = '' } = socket
    this.#connections.add(socket)
    socket.on('close', () => this.#connections.delete(socket))
    socket.setTimeout(idleConnectionMs, () => socket.destroy())
    socket.on('error', (error) => {
      this.#env.log.debug({ error, address: remoteAddress }, 'names: connection failed')
    })
    readFrames(socket, (message) => {
      this.#handle('tcp', remoteAddress, message, (reply) => writeFrame(socket, reply))
    })
  }

  #handle(transport: DnsTransport, address: string, message: Buffer, reply: (message: Buffer) => void): void {
    const query = readQuery(message)
    if (query === undefined) return
    if (Buffer.isBuffer(query)) {
      reply(query)
      return
    }
    const asker = this.#askers.get(address)
    if (asker === undefined) {
      reply(refusal(query, rcode.refused))
      return
    }
    const resolution =
      query.question.class === 'IN' ? resolve(asker.networks, query.question, this.#env) : 'unknown'
    if (resolution === 'unknown') void this.#forward(transport, asker, query, message).then(reply)
    else if (resolution === 'absent') reply(refusal(query, rcode.nameError))
    else {
      const limit = transport === 'udp' ? query.udpSize : longestTcpMessage
      // Values come for these types only; others have an empty answer.
      reply(answer(query, query.question.type as RecordType, resolution, limit))
    }
  }

  async #forward(transport: DnsTransport, asker: Asker, query: DnsQuery, message: Buffer): Promise<Buffer> {
    const { address: own, port } = this.#options
    const servers = (asker.dnsServers ?? this.#resolvers.current()).filter((address) => address !== own)
    const reply = await this.#forwarder.ask(
      transport,
      servers.map((address) => ({ address, port })),
      message,
    )
    return reply ?? refusal(query, rcode.serverFailure)
  }
}
