import { createSocket, type Socket as UdpSocket } from 'node:dgram'
import { once } from 'node:events'
import { connect, createServer, Server, type AddressInfo, type Socket } from 'node:net'
import type { Env } from '../../../env/env.js'
import { errorText } from '../../../model/errors.js'
import { isIpv6 } from '../addresses.js'

/**
 * Sockets on published ports. skepd binds IPv4 sockets only to reserve the ports, because nftables forwards their
 * traffic. The IPv6 proxy's sockets forward their clients to an IPv4 address themselves, as docker-proxy does.
 */

/** The process name of the IPv6 proxy. */
export const proxyTitle = 'skep-ipv6-proxy'

/** The address that a socket listens on, and the destination that it forwards traffic to. */
export interface Forwarding {
  readonly protocol: 'tcp' | 'udp'
  readonly address: string
  /** The port to listen on, or 0 for any free port. */
  readonly port: number
  readonly to: { readonly host: string; readonly port: number }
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

export const takenProblem = 'another program has it'

/** Returns the reason, for users, why a socket cannot listen. */
export const bindProblem = (error: unknown): string =>
  (error as NodeJS.ErrnoException).code === 'EADDRINUSE' ? takenProblem : errorText(error)

/**
 * Reserves a port on an IPv4 address. nftables translates connections before they reach the socket. If the rules are
 * missing, the socket disconnects its clients.
 * @throws the system's error, such as `EADDRINUSE`.
 */
export async function reserve(
  env: Env,
  { protocol, address, port }: Omit<Forwarding, 'to'>,
): Promise<{ close(): void }> {
  const socket = protocol === 'udp' ? createSocket('udp4') : createServer(hangUp)
  if (socket instanceof Server) socket.listen({ host: address, port })
  else socket.bind({ address, port, exclusive: true })
  await awaitListening(env, socket, port)
  return { close: () => socket.close() }
}

/** Whether a socket can listen at an IPv4 address. Returns true after other errors, so that `reserve` reports them. */
export async function isOwnAddress(env: Env, address: string): Promise<boolean> {
  try {
    const probe = await reserve(env, { protocol: 'tcp', address, port: 0 })
    probe.close()
    return true
  } catch (error) {
    return (error as NodeJS.ErrnoException).code !== 'EADDRNOTAVAIL'
  }
}

/**
 * Ends a connection with a FIN. After a mere reset, conntrack would reuse the untranslated entry for the next connection
 * from the same source port. That connection would then bypass rules that have arrived in between.
 */
function hangUp(client: Socket): void {
  client.on('error', () => client.destroy()).destroySoon()
}

async function awaitListening(env: Env, socket: Server | UdpSocket, port: number): Promise<void> {
  try {
    await once(socket, 'listening')
  } catch (error) {
    // A UDP socket keeps its descriptor after a failed `bind`.
    socket.close()
    throw error
  }
  socket.on('error', (error: Error) =>
    env.log.warn({ port, error: error.message }, 'ports: cannot serve a client'),
  )
}

/**
 * Opens a socket that forwards its clients. A socket on `::` leaves the port free for IPv4.
 * @throws the system's error, such as `EADDRINUSE`.
 */
export function openForwarding(env: Env, forwarding: Forwarding): Promise<ForwardingSocket> {
  return forwarding.protocol === 'udp' ? forwardUdp(env, forwarding) : forwardTcp(env, forwarding)
}

async function forwardTcp(env: Env, { address, port, to }: Forwarding): Promise<ForwardingSocket> {
  const server = createServer(tcpOptions, (client) => {
    const container = connect({ ...to, ...tcpOptions })
    join(client, container)
    join(container, client)
  })
  server.maxConnections = maxClients
  server.listen({ host: address, port, ipv6Only: isIpv6(address) })
  await awaitListening(env, server, port)
  return { port: (server.address() as AddressInfo).port, close: () => server.close() }
}

function join(from: Socket, to: Socket): void {
  from.pipe(to)
  // Passes a connection reset on to the other side.
  from.on('error', () => to.resetAndDestroy())
  from.on('close', () => to.destroySoon())
}

async function forwardUdp(env: Env, { address, port, to }: Forwarding): Promise<ForwardingSocket> {
  const server = createSocket({
    type: isIpv6(address) ? 'udp6' : 'udp4',
    ipv6Only: isIpv6(address),
  })
  const clients = new Map<string, UdpSession>()
  server.bind({ address, port, exclusive: true })
  await awaitListening(env, server, port)
  server.on('message', (message, client) => {
    // Ignore datagrams from source port 0, because replying to that port would throw.
    if (client.port === 0) return
    const key = `${client.address} ${client.port}`
    let forwarded = clients.get(key)
    if (forwarded === undefined) {
      if (clients.size >= maxClients) clients.values().next().value?.end()
      forwarded = new UdpSession(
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
class UdpSession {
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

  /** Restarts the idle timer. */
  #stay(): void {
    this.#cancelTimer()
    this.#cancelTimer = this.#env.after(idleMs, () => this.end())
  }
}
