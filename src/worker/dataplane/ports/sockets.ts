import { createSocket, type Socket as UdpSocket } from 'node:dgram'
import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import type { Env } from '../../../env/env.js'
import { isIpv6 } from '../addresses.js'

/** Where a socket listens, and where it forwards its clients. */
export interface Forwarding {
  readonly protocol: 'tcp' | 'udp'
  readonly address: string
  /** 0: any free one. */
  readonly port: number
  readonly to: { readonly host: string; readonly port: number }
  /** Clients with another address are refused. Absent: all are forwarded. */
  readonly onlyFrom?: string
  /** A socket at `::` leaves the port free for IPv4. */
  readonly ipv6Only?: boolean
}

export interface ForwardingSocket {
  readonly port: number
  /** Frees the port at once. TCP connections go on. */
  close(): void
}

/** Clients of one socket, so that a flood at one port leaves memory and file descriptors for the others. */
const maxClients = 8192
/** After this silence, a UDP client is forgotten, and a TCP peer is probed. */
const idleMs = 60_000
const tcpOptions = { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: idleMs }

/** @throws the system's error, `EADDRINUSE` for instance. */
export function openForwarding(env: Env, forwarding: Forwarding): Promise<ForwardingSocket> {
  return forwarding.protocol === 'udp' ? forwardUdp(env, forwarding) : forwardTcp(env, forwarding)
}

async function forwardTcp(
  env: Env,
  { address, port, to, onlyFrom, ipv6Only = false }: Forwarding,
): Promise<ForwardingSocket> {
  const server = createServer(tcpOptions, (client) => {
    if (onlyFrom !== undefined && client.remoteAddress !== onlyFrom) {
      client.resetAndDestroy()
      return
    }
    const container = connect({ ...to, ...tcpOptions })
    join(client, container)
    join(container, client)
  })
  server.maxConnections = maxClients
  server.listen({ host: address, port, ipv6Only })
  await once(server, 'listening')
  server.on('error', (error) => env.log.warn({ port, error: error.message }, 'ports: cannot accept a client'))
  return { port: (server.address() as AddressInfo).port, close: () => server.close() }
}

function join(from: Socket, to: Socket): void {
  from.pipe(to)
  // A reset on one side is a reset on the other one.
  from.on('error', () => to.resetAndDestroy())
  from.on('close', () => to.destroySoon())
}

async function forwardUdp(
  env: Env,
  { address, port, to, onlyFrom, ipv6Only = false }: Forwarding,
): Promise<ForwardingSocket> {
  const server = createSocket({
    type: isIpv6(address) ? 'udp6' : 'udp4',
    ipv6Only,
  })
  const clients = new Map<string, Forwarded>()
  server.bind({ address, port, exclusive: true })
  await once(server, 'listening')
  server.on('error', (error) => env.log.warn({ port, error: error.message }, 'ports: cannot answer a client'))
  server.on('message', (message, client) => {
    // Sending a response to port 0 would throw.
    if (client.port === 0 || (onlyFrom !== undefined && client.address !== onlyFrom)) return
    const key = `${client.address} ${client.port}`
    let forwarded = clients.get(key)
    if (forwarded === undefined) {
      if (clients.size >= maxClients) clients.values().next().value?.end()
      forwarded = new Forwarded(
        env,
        to,
        (response) => server.send(response, client.port, client.address),
        () => clients.delete(key),
      )
      clients.set(key, forwarded)
    }
    forwarded.send(message)
  })
  return {
    port: server.address().port,
    close() {
      server.close()
      for (const forwarded of clients.values()) forwarded.end()
    },
  }
}

/** Datagrams of one client. */
class Forwarded {
  readonly #env: Env
  readonly #socket: UdpSocket
  readonly #connected: Promise<unknown>
  readonly #onEnd: () => void
  #hasEnded = false
  #cancelTimer: () => void = () => undefined

  constructor(env: Env, to: Forwarding['to'], onResponse: (response: Buffer) => void, onEnd: () => void) {
    this.#env = env
    this.#onEnd = onEnd
    this.#socket = createSocket(isIpv6(to.host) ? 'udp6' : 'udp4')
    this.#socket.on('message', (response) => {
      this.#stay()
      onResponse(response)
    })
    // No container takes datagrams now.
    this.#socket.on('error', () => this.end())
    this.#connected = once(this.#socket, 'connect')
    this.#socket.connect(to.port, to.host)
    this.#stay()
  }

  send(message: Buffer): void {
    this.#stay()
    this.#connected.then(() => this.#socket.send(message)).catch(() => this.end())
  }

  end(): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    this.#cancelTimer()
    this.#onEnd()
    this.#socket.close()
  }

  #stay(): void {
    this.#cancelTimer()
    this.#cancelTimer = this.#env.after(idleMs, () => this.end())
  }
}
