import type { Programs } from '../apply/programs.js'
import { AF_INET, AF_INET6, NLM_F_DUMP } from '../netlink/constants.js'
import { SystemCallError, type Libc } from '../netlink/libc.js'
import { attributeIp } from '../netlink/messages.js'
import { NetlinkSocket } from '../netlink/socket.js'

export interface ListeningSocket {
  /** `tcp/80` */
  readonly port: string
  /** As `ss` writes it: `0.0.0.0`, `[::1]`, or `*` for the addresses of both families. */
  readonly address: string
}

/** Whether only the namespace itself can reach the socket, such as the one of the engine's DNS server. */
export const isOnLoopback = ({ address }: ListeningSocket): boolean =>
  /^(127\.|\[::1\]|\[::ffff:127\.)/.test(address)

/**
 * Lists the TCP and UDP sockets that wait for clients in a network namespace. The kernel searches only its listening
 * sockets for this. For `/proc/net/tcp`, it would search the connections of the whole host.
 * @param libc undefined: `ss` does it.
 * @param withUdp false: the list may lack UDP sockets. To find them, the kernel searches a table of the whole host.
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
    // The engine has not made the namespace yet, or has just removed it.
    const { code, syscall } = error as NodeJS.ErrnoException
    if (code === 'ENOENT' && syscall === 'open') return []
    // `ss` also works on kernels without `udp_diag`.
    if (!(error instanceof SystemCallError)) throw error
  }
  const listed = await programs.run('nsenter', [`--net=${namespace}`, 'ss', '-Hlntu'])
  return [...listed.matchAll(/^(tcp|udp) +\S+ +\d+ +\d+ +([^\s%]+)\S*:(\d+) /gm)].map(
    ([, protocol, address = '', port]) => ({ port: `${protocol}/${port}`, address }),
  )
}

const SOCK_DIAG_BY_FAMILY = 20
/** The states are `TCP_LISTEN`, and `TCP_CLOSE` for UDP sockets without a peer. */
const tcp = { name: 'tcp', number: 6, state: 10 }
const udp = { name: 'udp', number: 17, state: 7 }

/** See `man 7 sock_diag`. */
function askKernel(
  libc: Libc,
  namespace: string,
  protocols: readonly (typeof tcp)[],
): readonly ListeningSocket[] {
  const socket = new NetlinkSocket(libc, { protocol: 'sockets', namespace })
  try {
    return protocols.flatMap(({ name, number, state }) =>
      [AF_INET, AF_INET6].flatMap((family) => {
        // `inet_diag_req_v2`
        const request = Buffer.alloc(56)
        request.set([family, number])
        request.writeUInt32LE(1 << state, 4)
        // `inet_diag_msg`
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
