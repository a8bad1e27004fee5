import { tryOr } from '../../../env/expected-errors.js'
import { AF_INET, AF_INET6, NLM_F_DUMP, SOCK_DESTROY, SOCK_DIAG_BY_FAMILY } from '../netlink/constants.js'
import { attributeIp, decodeAttributes } from '../netlink/messages.js'
import { NetlinkSocket } from '../netlink/socket.js'

/**
 * Lists and closes the sockets in a container's network namespace, as `ss` does, through the kernel's `sock_diag`
 * netlink interface.
 */

export interface ListeningSocket {
  /** Protocol and port number, such as `tcp/80`. */
  readonly port: string
  /** The bound address, such as `0.0.0.0` or `::1`. */
  readonly address: string
  /** True for an IPv6 socket that refuses IPv4 clients, even if it is bound to `::`. */
  readonly isIpv6Only: boolean
}

export interface TcpConnection {
  readonly port: number
  readonly peerAddress: string
  readonly peerPort: number
  /** The time since the peer last sent data. */
  readonly peerSilentMs: number
  /** The kernel's `struct inet_diag_msg`, which identifies the socket. */
  readonly message: Buffer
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
const [ownPortAt, peerPortAt, ownAddressAt, peerAddressAt] = [4, 6, 8, 24]
/** The attribute `INET_DIAG_INFO`, and the offset of `tcpi_last_data_recv` in it. */
const [infoAttribute, lastReceivedAt] = [2, 52]

/**
 * Lists the listening TCP and UDP sockets in a network namespace: see `man 7 sock_diag`. Avoids `/proc/net/tcp`, for
 * which the kernel scans all connections of the host.
 * @param withUdp if false, omits UDP sockets, which saves the kernel a scan of a host-wide table.
 * @throws {SystemCallError} if the kernel lacks `tcp_diag` or `udp_diag`.
 */
export function listListeningSockets(namespace: string, withUdp = true): readonly ListeningSocket[] {
  return queryNamespace(namespace, (socket) =>
    (withUdp ? [tcp, udp] : [tcp]).flatMap((protocol) =>
      dump(socket, protocol).map((message) => ({
        port: `${protocol.name}/${message.readUInt16BE(ownPortAt)}`,
        address: decodeAddress(message, ownAddressAt),
        isIpv6Only: decodeAttributes(message, messageBytes).get(ipv6OnlyAttribute)?.[0] === 1,
      })),
    ),
  )
}

/**
 * Lists the established TCP connections in a network namespace.
 * @throws {SystemCallError} if the kernel lacks `tcp_diag`.
 */
export function connections(namespace: string): readonly TcpConnection[] {
  return queryNamespace(namespace, (socket) =>
    dump(socket, { ...tcp, state: TCP_ESTABLISHED }, 1 << (infoAttribute - 1)).map((message) => ({
      port: message.readUInt16BE(ownPortAt),
      peerAddress: decodeAddress(message, peerAddressAt),
      peerPort: message.readUInt16BE(peerPortAt),
      peerSilentMs:
        decodeAttributes(message, messageBytes).get(infoAttribute)?.readUInt32LE(lastReceivedAt) ?? 0,
      message,
    })),
  )
}

/**
 * Ends connections at both ends, as `ss --kill` does. It skips those that have ended already.
 * @throws {SystemCallError} if the kernel lacks `CONFIG_INET_DIAG_DESTROY`.
 */
export function destroySockets(namespace: string, open: Iterable<TcpConnection>): void {
  queryNamespace(namespace, (socket) =>
    [...open].flatMap(({ message }) => {
      const payload = buildRequest(message.readUInt8(0), tcp)
      message.copy(payload, 8, ownPortAt)
      return tryOr([], () => socket.request({ type: SOCK_DESTROY, flags: 0, payload }), 'ENOENT', 'ESTALE')
    }),
  )
}

/** Returns nothing if the namespace does not exist. */
function queryNamespace<T>(namespace: string, ask: (socket: NetlinkSocket) => readonly T[]): readonly T[] {
  const open = () => new NetlinkSocket({ protocol: 'sockets', namespace })
  // ENOENT means that the engine has not created the namespace yet, or has just removed it. EINVAL means that it has
  // created only the namespace's file.
  const socket = tryOr(undefined, open, 'ENOENT', 'EINVAL')
  if (socket === undefined) return []
  try {
    return ask(socket)
  } finally {
    socket.close()
  }
}

/** Returns a `struct inet_diag_req_v2`. @param extensions a bit for each optional attribute to return. */
function buildRequest(family: number, { number, state }: typeof tcp, extensions = 0): Buffer {
  const request = Buffer.alloc(56)
  request.set([family, number, extensions])
  request.writeUInt32LE(1 << state, 4)
  return request
}

/** Returns a `struct inet_diag_msg` with its attributes for each socket. */
function dump(socket: NetlinkSocket, protocol: typeof tcp, extensions?: number): readonly Buffer[] {
  return [AF_INET, AF_INET6]
    .map((family) => buildRequest(family, protocol, extensions))
    .flatMap((payload) => socket.request({ type: SOCK_DIAG_BY_FAMILY, flags: NLM_F_DUMP, payload }))
    .map(({ payload }) => payload)
}

const decodeAddress = (message: Buffer, at: number) =>
  attributeIp(message[0] === AF_INET ? message.subarray(at, at + 4) : unmapped(message.subarray(at, at + 16)))

const mappedPrefix = Buffer.from('00000000000000000000ffff', 'hex')

/** Returns the IPv4 address in `::ffff:a.b.c.d`, and any other IPv6 address unchanged. */
const unmapped = (address: Buffer) =>
  address.subarray(0, mappedPrefix.length).equals(mappedPrefix)
    ? address.subarray(mappedPrefix.length)
    : address
