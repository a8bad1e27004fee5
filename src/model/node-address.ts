import { isIP } from 'node:net'
import type { Node } from './objects.js'

/**
 * `Status.Addr` of a node whose session comes from `peerAddr`. A manager's agent connects over the loopback interface,
 * so a manager has the address that it advertises, as in Docker.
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
