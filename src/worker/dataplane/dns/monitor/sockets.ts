import { createSocket, type Socket as UdpSocket } from 'node:dgram'
import { once } from 'node:events'
import { openSync } from 'node:fs'
import { createServer, isIPv6, Socket, type Server } from 'node:net'
import { networkInterfaces } from 'node:os'
import { SerialQueue } from '../../../../env/serial-queue.js'
import { libc } from '../../../../env/libc.js'

/**
 * Opens sockets in containers' network namespaces, for the DNS server. A socket stays in the namespace in which it was
 * created.
 */

const connectTimeoutMs = 2000

/** A path to the network namespace in which this process started. */
export const hostNamespace = `/proc/self/fd/${openSync('/proc/self/ns/net', 'r')}`

/** Serializes work in namespaces, because the thread can be in only one at a time. */
const visits = new SerialQueue()

function inNamespace<T>(path: string, work: () => T | Promise<T>): Promise<T> {
  return visits.run(async () => {
    libc.enterNamespace(path)
    try {
      return await work()
    } finally {
      libc.enterNamespace(hostNamespace)
    }
  })
}

/** The IPv4 addresses of a namespace, except those on its loopback device. */
export async function listAddresses(namespace: string): Promise<readonly string[]> {
  return Object.values(await inNamespace(namespace, networkInterfaces))
    .flatMap((addresses = []) => addresses)
    .filter(({ family, internal }) => family === 'IPv4' && !internal)
    .map(({ address }) => address)
}

/** Whether the namespace's loopback device is up. A socket bound while it is down uses the wrong source address. */
export async function isLoopbackUp(namespace: string): Promise<boolean> {
  return 'lo' in (await inNamespace(namespace, networkInterfaces))
}

/** Creates a UDP socket in the namespace, bound to a free port. */
export function bindUdp(namespace: string, address: string): Promise<UdpSocket> {
  return inNamespace(namespace, async () => {
    const socket = createSocket(isIPv6(address) ? 'udp6' : 'udp4').bind(0, address)
    await once(socket, 'listening').catch((error: unknown) => {
      socket.close()
      throw error
    })
    return socket
  })
}

/**
 * Listens on a free TCP port in the namespace. The socket is meant to be passed to another process, so this process
 * closes any connection that it accepts in the meantime.
 */
export function listenTcp(namespace: string, address: string): Promise<Server> {
  return inNamespace(namespace, async () => {
    const server = createServer((socket) => socket.destroy()).listen(0, address)
    await once(server, 'listening')
    return server
  })
}

/** Opens a TCP connection from the namespace. Resolves to undefined if it fails. */
export async function connectTcp(
  namespace: string,
  target: { readonly localAddress: string; readonly host: string; readonly port: number },
): Promise<Socket | undefined> {
  // The socket is paused, so that this privileged process never reads from the peer.
  const socket = new Socket().pause()
  const connected = new Promise<Socket | undefined>((resolve) => {
    const fail = () => resolve(void socket.destroy())
    socket.on('error', fail).setTimeout(connectTimeoutMs, fail)
    socket.on('connect', () => resolve(socket.setTimeout(0)))
  })
  await inNamespace(namespace, () => {
    socket.connect(target)
    // Node.js creates the socket on the next tick, so stay in the namespace until then.
    return new Promise((resolve) => process.nextTick(resolve))
  })
  return connected
}
