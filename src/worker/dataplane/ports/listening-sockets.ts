import type { Programs } from '../apply/programs.js'
import { AF_INET, AF_INET6, NLM_F_DUMP, SOCK_DIAG_BY_FAMILY } from '../netlink/constants.js'
import { SystemCallError, type Libc } from '../netlink/libc.js'
import { attributeIp } from '../netlink/messages.js'
import { NetlinkSocket } from '../netlink/socket.js'

export interface ListeningSocket {
  /** Protocol and port number, such as `tcp/80`. */
  readonly port: string
  /** The bound address in the notation of `ss`: `0.0.0.0`, `[::1]`, or `*` for all addresses of both families. */
  readonly address: string
}

/** Whether the socket is reachable only from inside its namespace, like that of the engine's DNS server. */
export const isOnLoopback = ({ address }: ListeningSocket): boolean =>
  /^(127\.|\[::1\]|\[::ffff:127\.)/.test(address)

/**
 * Lists the listening TCP and UDP sockets in a network namespace. Avoids `/proc/net/tcp`, for which the kernel scans
 * all connections of the host.
 * @param libc if undefined, runs `ss` instead of using netlink.
 * @param withUdp if false, UDP sockets may be omitted, which saves the kernel a scan of a host-wide table.
 * @throws {ProgramError} if `ss` fails.
 */
export async function listeningSockets(
  libc: Libc | undefined,
  programs: Programs,
  namespace: string,
  withUdp = true,
): Promise<readonly ListeningSocket[]> {
  try {
    if (libc !== undefined) return askKernel(libc, namespace, withUdp ? [tcp, udp] : [tcp])
  } catch (error) {
    // ENOENT means that the engine has not created the namespace yet, or has just removed it.
    const { code, syscall } = error as NodeJS.ErrnoException
    if (code === 'ENOENT' && syscall === 'open') return []
    // Falls back to `ss`, which also works on kernels without `udp_diag`.
    if (!(error instanceof SystemCallError)) throw error
  }
  const listed = await programs.run('nsenter', [`--net=${namespace}`, 'ss', '-Hlntu'])
  return [...listed.matchAll(/^(tcp|udp) +\S+ +\d+ +\d+ +([^\s%]+)\S*:(\d+) /gm)].map(
    ([, protocol, address = '', port]) => ({ port: `${protocol}/${port}`, address }),
  )
}

/** IP protocol numbers, and the socket state to list: `TCP_LISTEN` (10), or `TCP_CLOSE` (7) for unconnected UDP. */
const tcp = { name: 'tcp', number: 6, state: 10 }
const udp = { name: 'udp', number: 17, state: 7 }

/** Lists sockets through netlink: see `man 7 sock_diag`. */
function askKernel(
  libc: Libc,
  namespace: string,
  protocols: readonly (typeof tcp)[],
): readonly ListeningSocket[] {
  const socket = new NetlinkSocket(libc, { protocol: 'sockets', namespace })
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
            address:
              family === AF_INET ? attributeIp(payload.subarray(8, 12)) : words6(payload.subarray(8, 24)),
          }))
      }),
    )
  } finally {
    socket.close()
  }
}

const mappedPrefix = Buffer.from('00000000000000000000ffff', 'hex')

const words6 = (address: Buffer) =>
  address.subarray(0, mappedPrefix.length).equals(mappedPrefix)
    ? `[::ffff:${attributeIp(address.subarray(mappedPrefix.length))}]`
    : `[${attributeIp(address)}]`
