import { isIP } from 'node:net'
import type { Node } from './objects.js'

/**
 * Returns `Status.Addr` for a node whose session comes from `peerAddr`. A manager's agent connects over loopback, so a
 * manager shows its advertised address instead, as in Docker.
 */
export function statusAddress(managerAddr: string | undefined, peerAddr: string): string {
  const advertised = managerAddr?.replace(/:\d+$/, '').replace(/^\[(.*)\]$/, '$1') ?? ''
  return isIP(advertised) === 0 ? peerAddr.replace(/^::ffff:/, '') : advertised
}

/** The fields that change when a manager advertises a new `HOST:PORT`. */
export function managerAddressPatch(
  { status }: Node,
  managerAddr: string,
): Pick<Node, 'managerAddr' | 'status'> {
  return { managerAddr, status: { ...status, addr: statusAddress(managerAddr, status.addr) } }
}
