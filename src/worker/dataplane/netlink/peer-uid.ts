import type { Server, Socket } from 'node:net'
import { parseIp } from '../../../model/networks/ip.js'
import { AF_INET, AF_INET6, SOCK_DIAG_BY_FAMILY } from './constants.js'
import { SystemCallError } from '../../../env/libc.js'
import { decodeAttributes, ipBytes } from './messages.js'
import { NetlinkSocket } from './socket.js'

export interface SocketOwner {
  readonly uid: number
  /** The inode of the cgroup (version 2) in which the socket was created. Linux reports it since 5.7. */
  readonly cgroupId: bigint | undefined
}

/**
 * Returns the owner of the other end of an accepted TCP connection. Call it right after the accept.
 * @returns undefined if that end is on another machine or in another network namespace, or is already closed.
 */
export type PeerUid = (socket: Socket) => SocketOwner | undefined

interface Endpoint {
  readonly address: string
  readonly port: number
}

/**
 * Returns the `PeerUid` for the connections of a listening TCP server.
 * @returns undefined if this system cannot tell. It needs Linux with `tcp_diag`.
 */
export function createPeerUidLookup(server: Server): PeerUid | undefined {
  const bound = server.address()
  if (process.platform !== 'linux' || bound === null || typeof bound === 'string') return undefined
  // Test the lookup on the listening socket. If the kernel cannot find that one, it lacks `tcp_diag`.
  if (findSocketOwner(bound, { ...bound, port: 0 }) === undefined) return undefined
  return ({ localAddress = '', localPort = 0, remoteAddress = '', remotePort = 0 }) =>
    findSocketOwner({ address: remoteAddress, port: remotePort }, { address: localAddress, port: localPort })
}

const IPPROTO_TCP = 6
const INET_DIAG_CGROUP_ID = 21
/** The size of a `struct inet_diag_msg`. Attributes follow it. */
const messageBytes = 72

/** Asks the kernel for the owner of the TCP socket from `own` to `peer`: see `man 7 sock_diag`. */
function findSocketOwner(own: Endpoint, peer: Endpoint): SocketOwner | undefined {
  if (parseIp(own.address) === undefined || parseIp(peer.address) === undefined) return undefined
  const source = ipBytes(own.address)
  // The request is a `struct inet_diag_req_v2`, with all states and no cookie.
  const payload = Buffer.alloc(56).fill(0xff, 4, 8).fill(0xff, 48)
  payload.set([source.length === 4 ? AF_INET : AF_INET6, IPPROTO_TCP])
  payload.writeUInt16BE(own.port, 8)
  payload.writeUInt16BE(peer.port, 10)
  payload.set(source, 12)
  payload.set(ipBytes(peer.address), 28)
  let netlink: NetlinkSocket | undefined
  try {
    netlink = new NetlinkSocket({ protocol: 'sockets' })
    // The response is a `struct inet_diag_msg`.
    const found = netlink.request({ type: SOCK_DIAG_BY_FAMILY, flags: 0, payload })[0]?.payload
    // If the connection is gone, the kernel reports a socket that listens on its port instead.
    if (found?.readUInt16BE(6) !== peer.port) return undefined
    // A socket that its process has closed has no inode, and the kernel reports root as its owner.
    if (found.readUInt32LE(68) === 0) return undefined
    const cgroupId = decodeAttributes(found, messageBytes).get(INET_DIAG_CGROUP_ID)?.readBigUInt64LE()
    return { uid: found.readUInt32LE(64), cgroupId }
  } catch (error) {
    if (error instanceof SystemCallError) return undefined
    throw error
  } finally {
    netlink?.close()
  }
}
