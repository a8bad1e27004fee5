import type { DataPathNode } from '../../../model/data-path.js'
import { hostPrefix, tunnelAddress, tunnelSubnet } from '../addresses.js'
import { nftChain } from '../plan/nft.js'
import type { DesiredNamespace } from '../plan/desired.js'
import { deviceOf, slots, type KeySlot } from './slots.js'

export interface TunnelRouting {
  /** Which of the node's two WireGuard devices currently carries the traffic. */
  readonly preferred: KeySlot
  /** Nodes that do not respond on the active WireGuard device, and are routed through this node's second one. */
  readonly strays: readonly DataPathNode[]
}

/**
 * Adds the WireGuard tunnel's addresses, routes and firewall rule to the host's desired network state, so that traffic
 * on encrypted networks can only go through the tunnel.
 * @param index the node's number in the cluster, which determines its tunnel address. Undefined if there is no tunnel
 * yet, in which case that traffic is dropped.
 */
export function withTunnel(
  host: DesiredNamespace,
  index: number | undefined,
  { preferred, strays }: TunnelRouting,
): DesiredNamespace {
  const devices = slots.map(deviceOf)
  // Drop packets for the tunnel subnet unless they leave through WireGuard. Without this rule, they would take the
  // default route unencrypted whenever the WireGuard devices are missing.
  const guard = nftChain('sk_plain', [
    'type filter hook output priority 0; policy accept;',
    `oifname != { ${devices.map((device) => `"${device}"`).join(', ')} } ip daddr ${tunnelSubnet} drop`,
  ])
  const nftables = `${host.nftables}${guard}`
  if (index === undefined) return { ...host, nftables }
  return {
    ...host,
    nftables,
    // Use loose reverse path filtering. Each node has two WireGuard devices, and while the nodes switch from one to the
    // other, a reply may arrive on a different device than the request left on.
    sysctls: {
      ...host.sysctls,
      ...Object.fromEntries(devices.map((device) => [`net.ipv4.conf.${device}.rp_filter`, '2'])),
    },
    addresses: [
      ...host.addresses,
      ...devices.map((device) => ({ device, address: hostPrefix(tunnelAddress(index)) })),
    ],
    routes: [
      ...host.routes,
      { destination: tunnelSubnet, family: 4, device: deviceOf(preferred) },
      ...strays.map(({ index }) => ({
        destination: hostPrefix(tunnelAddress(index)),
        family: 4 as const,
        device: deviceOf(preferred === 0 ? 1 : 0),
      })),
    ],
  }
}
