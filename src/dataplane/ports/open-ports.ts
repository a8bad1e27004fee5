import type { Libc } from '../netlink/libc.js'
import { NetlinkSocket } from '../netlink/socket.js'

export interface OpenPort {
  readonly protocol: 'tcp' | 'udp'
  readonly port: number
}

const SOCK_DIAG_BY_FAMILY = 20
const NLM_F_DUMP = 0x300
const AF_INET = 2
const AF_INET6 = 10
/** `inet_diag_req_v2` */
const requestBytes = 56
/** A UDP socket without a peer has the state TCP_CLOSE. */
const kinds = { tcp: { number: 6, state: 10 }, udp: { number: 17, state: 7 } } as const

const loopback6 = Buffer.from('00000000000000000000000000000001', 'hex')
const mappedLoopback = Buffer.from('00000000000000000000ffff7f', 'hex')

/**
 * Lists the ports on which a network namespace accepts traffic from outside (`man 7 sock_diag`). The kernel searches
 * only its listening sockets for this. For `/proc/net/tcp`, it searches the connections of the whole host.
 * @param namespace a path.
 * @throws if the namespace does not exist, or the kernel lacks `tcp_diag` or `udp_diag`.
 */
export function openPorts(
  libc: Libc,
  namespace: string,
  protocols: ReadonlySet<OpenPort['protocol']>,
): readonly OpenPort[] {
  const socket = new NetlinkSocket(libc, { protocol: 'sockets', namespace })
  try {
    return [...protocols].flatMap((protocol) =>
      [AF_INET, AF_INET6].flatMap((family) =>
        dump(socket, protocol, family).map((port) => ({ protocol, port })),
      ),
    )
  } finally {
    socket.close()
  }
}

function dump(socket: NetlinkSocket, protocol: OpenPort['protocol'], family: number): readonly number[] {
  const request = Buffer.alloc(requestBytes)
  request.writeUInt8(family, 0)
  request.writeUInt8(kinds[protocol].number, 1)
  request.writeUInt32LE(1 << kinds[protocol].state, 4)
  // Each response is an `inet_diag_msg`.
  return socket
    .request({ type: SOCK_DIAG_BY_FAMILY, flags: NLM_F_DUMP, payload: request })
    .filter(({ payload }) => !isLoopback(family, payload.subarray(8, 24)))
    .map(({ payload }) => payload.readUInt16BE(4))
}

function isLoopback(family: number, address: Buffer): boolean {
  if (family === AF_INET) return address[0] === 127
  return address.equals(loopback6) || address.subarray(0, mappedLoopback.length).equals(mappedLoopback)
}
