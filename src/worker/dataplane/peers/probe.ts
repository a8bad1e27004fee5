import { closeSync } from 'node:fs'
import { constants } from 'node:os'
import { nodeAddress, probePort } from '../addresses.js'
import { namespacePath } from '../apply/kernel.js'
import { namespaceOf } from '../interface.js'
import { gatewayNetworkId } from '../local-endpoint.js'
import { AF_INET } from '../netlink/constants.js'
import type { Libc } from '../netlink/libc.js'
import type { Probe, ProbeState } from './peer-probes.js'

const { EINPROGRESS, EALREADY, ECONNREFUSED } = constants.errno
const SOCK_STREAM_NONBLOCK_CLOEXEC = 1 | 0x800 | 0x8_0000

/**
 * Returns a function that checks whether a peer node is reachable. It connects to a TCP port on which the peer's
 * firewall resets every connection. This works even if skepd is not running on the peer, and TCP resets, unlike ICMP
 * errors, are not rate-limited.
 * @param libc if undefined, skepd cannot enter the gateway namespace, and takes every peer for reachable.
 */
export function probeWith(libc: Libc | undefined): Probe {
  if (libc === undefined) return () => ({ state: () => 'responded', close: () => undefined })
  const socket = libc.bind('int', 'socket', 'int, int, int')
  const connect = libc.bind('int', 'connect', 'int, void *, int', EINPROGRESS, EALREADY, ECONNREFUSED)
  const path = namespacePath(namespaceOf(gatewayNetworkId))
  return (index) => {
    // Builds a `struct sockaddr_in` with the peer's address and the probe port.
    const address = Buffer.alloc(16)
    address.set([AF_INET, 0, probePort >> 8, probePort, ...nodeAddress(index).split('.').map(Number)])
    let fd: number | undefined
    /** Starts a non-blocking `connect` on the first call. Later calls poll for its result. */
    const advance = (): ProbeState => {
      try {
        fd ??= libc.inNamespace(path, () => socket(AF_INET, SOCK_STREAM_NONBLOCK_CLOEXEC, 0))
        const result = connect(fd, address, address.length)
        return result === 0 || result === -ECONNREFUSED ? 'responded' : 'pending'
      } catch (error) {
        // A system call has failed, or the namespace does not exist.
        if (error instanceof Error && 'code' in error) return 'failed'
        throw error
      }
    }
    let state = advance()
    return {
      state: () => (state = state === 'pending' ? advance() : state),
      close: () => fd !== undefined && closeSync(fd),
    }
  }
}
