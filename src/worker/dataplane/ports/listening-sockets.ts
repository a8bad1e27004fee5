import { AF_INET, AF_INET6, NLM_F_DUMP, SOCK_DIAG_BY_FAMILY } from '../netlink/constants.js'
import { attributeIp, decodeAttributes } from '../netlink/messages.js'
import { NetlinkSocket } from '../netlink/socket.js'

export interface ListeningSocket {
  /** Protocol and port number, such as `tcp/80`. */
  readonly port: string
  /** The bound address, such as `0.0.0.0` or `::1`. */
  readonly address: string
  /** True for an IPv6 socket that refuses IPv4 clients, even if it is bound to `::`. */
  readonly isIpv6Only: boolean
}

/** Whether the socket is reachable only from inside its namespace, like that of the engine's DNS server. */
export const isOnLoopback = ({ address }: Pick<ListeningSocket, 'address'>): boolean =>
  /^(127\.|::1$)/.test(address)

/** IP protocol numbers, and the socket state to list: `TCP_LISTEN` (10), or `TCP_CLOSE` (7) for unconnected UDP. */
const tcp = { name: 'tcp', number: 6, state: 10 }
const udp = { name: 'udp', number: 17, state: 7 }
const TCP_ESTABLISHED = 1

/** The size of `struct inet_diag_msg`, and the attribute `INET_DIAG_SKV6ONLY`, which follows it. */
const messageBytes = 72
const ipv6OnlyAttribute = 11
/** Offsets in that structure. */
const [ownAddressAt, peerAddressAt] = [8, 24]

/**
 * Lists the listening TCP and UDP sockets in a network namespace: see `man 7 sock_diag`. Avoids `/proc/net/tcp`, for
 * which the kernel scans all connections of the host.
 * @param withUdp if false, omits UDP sockets, which saves the kernel a scan of a host-wide table.
 * @throws {SystemCallError} if the kernel lacks `tcp_diag` or `udp_diag`.
 */
export function listeningSockets(namespace: string, withUdp = true): readonly ListeningSocket[] {
  return listSockets(namespace, withUdp ? [tcp, udp] : [tcp], ownAddressAt)
}

/**
 * Lists the established TCP connections in a network namespace, each with its own port and its peer's address.
 * @throws {SystemCallError} if the kernel lacks `tcp_diag`.
 */
export function connections(namespace: string): readonly Pick<ListeningSocket, 'port' | 'address'>[] {
  return listSockets(namespace, [{ ...tcp, state: TCP_ESTABLISHED }], peerAddressAt)
}

function listSockets(
  namespace: string,
  protocols: readonly (typeof tcp)[],
  at: number,
): readonly ListeningSocket[] {
  let socket: NetlinkSocket
  try {
    socket = new NetlinkSocket({ protocol: 'sockets', namespace })
  } catch (error) {
    // ENOENT means that the engine has not created the namespace yet, or has just removed it. EINVAL means that it has
    // created only the namespace's file.
    if (['ENOENT', 'EINVAL'].includes(String((error as NodeJS.ErrnoException).code))) return []
    throw error
  }
  try {
    return protocols.flatMap(({ name, number, state }) =>
      [AF_INET, AF_INET6].flatMap((family) => {
        // The request is a `struct inet_diag_req_v2`.
        const request = Buffer.alloc(56)
        request.set([family, number])
        request.writeUInt32LE(1 << state, 4)
        // Each response is a `struct inet_diag_msg`.
        return socket
          .request({ type: SOCK_DIAG_BY_FAMILY, flags: NLM_F_DUMP, payload: request })
          .map(({ payload }) => ({
            port: `${name}/${payload.readUInt16BE(4)}`,
            address: attributeIp(
              family === AF_INET ? payload.subarray(at, at + 4) : unmapped(payload.subarray(at, at + 16)),
            ),
            isIpv6Only: decodeAttributes(payload, messageBytes).get(ipv6OnlyAttribute)?.[0] === 1,
          }))
      }),
    )
  } finally {
    socket.close()
  }
}

const mappedPrefix = Buffer.from('00000000000000000000ffff', 'hex')

/** Returns the IPv4 address in `::ffff:a.b.c.d`, and any other IPv6 address unchanged. */
const unmapped = (address: Buffer) =>
  address.subarray(0, mappedPrefix.length).equals(mappedPrefix)
    ? address.subarray(mappedPrefix.length)
    : address
