import { createSocket, type Socket as UdpSocket } from 'node:dgram'
import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Socket } from 'node:net'
import type { Env } from '../../../env/env.js'
import { isIpv6 } from '../addresses.js'

/** The address that a socket listens on, and the destination that it forwards traffic to. */
export interface Forwarding {
  readonly protocol: 'tcp' | 'udp'
  readonly address: string
  /** The port to listen on, or 0 for any free port. */
  readonly port: number
  readonly to: { readonly host: string; readonly port: number }
  /** If set, only traffic from this client address is forwarded. All other clients are refused. */
  readonly onlyFrom?: string
  /** If true, a socket bound to `::` leaves the port free for IPv4. */
  readonly ipv6Only?: boolean
}

export interface ForwardingSocket {
  readonly port: number
  /** Frees the port at once. Open TCP connections continue. */
  close(): void
}

/** Maximum clients per socket, so that a flood on one port leaves memory and file descriptors for the others. */
const maxClients = 8192
/** After this idle time, a UDP client's state is dropped, and a TCP peer gets keepalive probes. */
const idleMs = 60_000
const tcpOptions = { allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: idleMs }

/**
 * Opens a socket that forwards its clients.
 * @throws the system's error, such as `EADDRINUSE`.
 */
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
  // Passes a connection reset on to the other side.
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
    // Ignore datagrams from source port 0, because replying to that port would throw.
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

/** Forwards the datagrams of one UDP client, and the responses to them. */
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
    // An error means that the container is not accepting datagrams, so the client's state is dropped.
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
