import { closeSync } from 'node:fs'
import { nodeAddress, probePort } from '../addresses.js'
import { namespacePath } from '../apply/kernel.js'
import { getNamespaceName } from '../interface.js'
import { gatewayNetworkId } from '../local-endpoint.js'
import { AF_INET, SOCK_STREAM_NONBLOCK_CLOEXEC } from '../netlink/constants.js'
import { libc } from '../../../env/libc.js'
import { socketAddress } from '../netlink/messages.js'
import type { Probe, ProbeState } from './peer-probes.js'

/**
 * Checks whether a peer node is reachable. It connects to a TCP port on which the peer's firewall resets every
 * connection. This works even if skepd is not running on the peer, and TCP resets, unlike ICMP errors, are not
 * rate-limited.
 */
export const probePeer: Probe = (index) => {
  const path = namespacePath(getNamespaceName(gatewayNetworkId))
  const address = socketAddress(nodeAddress(index), probePort)
  let fd: number | undefined
  /** Starts a non-blocking `connect` on the first call. Later calls poll for its result. */
  const advance = (): ProbeState => {
    try {
      fd ??= libc.inNamespace(path, () => libc.socket(AF_INET, SOCK_STREAM_NONBLOCK_CLOEXEC, 0))
      return libc.connect(fd, address, address.length) === 0 ? 'responded' : 'pending'
    } catch (error) {
      if (!(error instanceof Error && 'code' in error)) throw error
      // Any other code means that a system call has failed, or that the namespace does not exist.
      return error.code === 'ECONNREFUSED' ? 'responded' : 'failed'
    }
  }
  let state = advance()
  return {
    state: () => (state = state === 'pending' ? advance() : state),
    close: () => fd !== undefined && closeSync(fd),
  }
}
