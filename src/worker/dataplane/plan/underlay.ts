import { isIpv6, tunnelAddress } from '../addresses.js'
import type { DataPathNetwork, DataPathNode } from '../../../model/data-path.js'

/** How this node's packets reach others. */
export interface Underlay {
  /** Address of this node that packets are sent from. */
  readonly address: string
  /** Name of the interface that has it. Absent: none, or the loopback device. */
  readonly device?: string
  /** The MTU of that interface. */
  readonly mtu: number
}

/** Headers that VXLAN adds: outer IP, UDP, VXLAN, inner Ethernet. */
const vxlanOverhead = { 4: 50, 6: 70 }
/** What WireGuard adds over IPv6, the larger case, as `wg-quick` reckons. */
const tunnelOverhead = 80

/** Where VXLAN packets for a node are sent. Encrypted networks go through the WireGuard tunnel. */
export function underlayOf(network: DataPathNetwork, node: DataPathNode): string {
  return network.encrypted ? tunnelAddress(node.index) : node.addr
}

/** MTU of the WireGuard devices. */
export const tunnelMtu = (underlay: Underlay): number => underlay.mtu - tunnelOverhead

/** MTU of a network's VXLAN device and of its containers' interfaces. */
export function mtuOf(network: DataPathNetwork, underlay: Underlay): number {
  if (network.mtu !== undefined) return network.mtu
  if (network.encrypted) return tunnelMtu(underlay) - vxlanOverhead[4]
  return underlay.mtu - vxlanOverhead[isIpv6(underlay.address) ? 6 : 4]
}
