import type { Socket } from 'node:net'
import type { NodeIdentity } from '../../ca/index.js'
import type { Files } from '../../env/io.js'

/**
 * How many connections the cluster port takes. Each costs a file descriptor, and without one the API cannot take a
 * request, nor the database write.
 */
export interface ConnectionLimits {
  readonly all: number
  /** Of those whose other end has not proven to be a node of this swarm. */
  readonly strangers: number
  /** From one node that is no manager: its session, and a tunnel for each client that looks into its containers. */
  readonly perNode: number
}

/** A stranger's TLS connection takes some 50 KB of memory. */
const mostStrangers = 8192
const fewStrangers = 256
const maxPerNode = 256

/** The limits for this process: a quarter of its descriptors stays for everything else. */
export function connectionLimits(files: Files): ConnectionLimits {
  const descriptors = openFilesLimit(files)
  return {
    all: Math.floor((3 * descriptors) / 4),
    strangers: Math.min(Math.floor(descriptors / 8), mostStrangers),
    perNode: maxPerNode,
  }
}

/** Limits the connections of unknown clients on a port that has few clients, such as that of the metrics. */
export function strangerCounter(files: Files): ConnectionCounter {
  const limits = connectionLimits(files)
  return new ConnectionCounter({
    ...limits,
    strangers: Math.min(Math.ceil(limits.strangers / 4), fewStrangers),
  })
}

/** Node.js raises the soft limit to the hard one when it starts. Without procfs: macOS's default. */
function openFilesLimit(files: Files): number {
  const limits = files.read('/proc/self/limits') ?? 'Max open files 10240'
  return Number(/^Max open files +(\d+)/m.exec(limits)?.[1] ?? Number.MAX_SAFE_INTEGER)
}

/**
 * Ends connections that are too many. Strangers are never turned away at the door, because a node that wants to join is
 * one, too: the oldest has to go, of the address that has the most. So clients that hold connections open lose them.
 */
export class ConnectionCounter {
  readonly #limits: ConnectionLimits
  /** By address, the oldest first; each by its port. */
  readonly #strangers = new Map<string, Map<number, Socket>>()
  readonly #nodes = new Map<string, number>()
  #strangerCount = 0

  constructor(limits: ConnectionLimits) {
    this.#limits = limits
  }

  /** Somebody has connected. */
  arrived(socket: Socket): void {
    const { remoteAddress = '', remotePort = 0 } = socket
    const sameAddress = this.#strangers.get(remoteAddress) ?? new Map<number, Socket>()
    // One port can reach several addresses of this host, and connections that were reset have no port at all.
    const twin = sameAddress.get(remotePort)
    if (twin === undefined) this.#strangerCount++
    else twin.destroy()
    this.#strangers.set(remoteAddress, sameAddress.set(remotePort, socket))
    socket.once('close', () => {
      // The port may be in use again.
      if (sameAddress.get(remotePort) === socket) this.#forget(socket)
    })
    if (this.#strangerCount > this.#limits.strangers) this.#endOldest()
  }

  /** The other end is a node of the swarm. @returns false when the node has too many connections. */
  proven(socket: Socket, { nodeId, role }: NodeIdentity): boolean {
    this.#forget(socket)
    if (role === 'manager') return true
    const count = (this.#nodes.get(nodeId) ?? 0) + 1
    this.#nodes.set(nodeId, count)
    socket.once('close', () => {
      const left = (this.#nodes.get(nodeId) ?? 1) - 1
      if (left === 0) this.#nodes.delete(nodeId)
      else this.#nodes.set(nodeId, left)
    })
    return count <= this.#limits.perNode
  }

  /** The other end has shown a credential that is not a node's. */
  admitted(socket: Socket): void {
    this.#forget(socket)
  }

  isStranger({ remoteAddress = '', remotePort = 0 }: Socket): boolean {
    return this.#strangers.get(remoteAddress)?.has(remotePort) === true
  }

  /** Closes the connection without waiting for a handshake that may never end. */
  endStrangers(): void {
    for (const sockets of this.#strangers.values()) for (const socket of sockets.values()) socket.destroy()
  }

  #forget({ remoteAddress = '', remotePort = 0 }: Socket): void {
    const sameAddress = this.#strangers.get(remoteAddress)
    if (sameAddress?.delete(remotePort) !== true) return
    this.#strangerCount--
    if (sameAddress.size === 0) this.#strangers.delete(remoteAddress)
  }

  #endOldest(): void {
    let most: ReadonlyMap<number, Socket> = new Map()
    for (const sockets of this.#strangers.values()) if (sockets.size > most.size) most = sockets
    const [oldest] = most.values()
    oldest?.destroy()
  }
}
