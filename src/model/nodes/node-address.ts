import { isIP } from 'node:net'
import type { Node } from '../objects.js'

/**
 * Returns a node's `Status.Addr`, normally the address that it connected from (`peerAddr`). A manager connects to
 * itself over loopback, so its advertised address is used instead, as in Docker.
 */
export function statusAddress(managerAddr: string | undefined, peerAddr: string): string {
  const advertised = managerAddr?.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1') ?? ''
  return isIP(advertised) === 0 ? peerAddr.replace(/^::ffff:/, '') : advertised
}

/** Returns the node fields to update when a manager starts advertising a new `HOST:PORT`. */
export function managerAddressPatch(
  { status }: Node,
  managerAddr: string,
): Pick<Node, 'managerAddr' | 'status'> {
  return { managerAddr, status: { ...status, addr: statusAddress(managerAddr, status.addr) } }
}
