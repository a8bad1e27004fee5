import type { DataPathNode } from '../../../model/data-path.js'
import { hostPrefix, tunnelAddress, tunnelSubnet } from '../addresses.js'
import { nftChain } from '../plan/nft.js'
import type { DesiredNamespace } from '../plan/desired.js'
import { deviceOf, slots, type KeySlot } from './slots.js'

export interface TunnelRouting {
  /** Which of the node's two WireGuard devices currently carries the traffic. */
  readonly preferred: KeySlot
  /** Nodes that are reachable only through the standby WireGuard device, not the preferred one. */
  readonly strays: readonly DataPathNode[]
}

/**
 * Extends the host's desired network state so that encrypted networks can use only the WireGuard tunnel.
 * @param index this node's number in the cluster, or undefined if there is no tunnel yet. In that case, the packets of
 * encrypted networks are dropped.
 */
export function withTunnel(
  host: DesiredNamespace,
  index: number | undefined,
  { preferred, strays }: TunnelRouting,
): DesiredNamespace {
  const devices = slots.map(deviceOf)
  // If the WireGuard devices were missing, the packets would follow the default route and leave the host unencrypted.
  const guard = nftChain('sk_plain', [
    'type filter hook output priority 0; policy accept;',
    `oifname != { ${devices.map((device) => `"${device}"`).join(', ')} } ip daddr ${tunnelSubnet} drop`,
  ])
  const nftables = `${host.nftables}${guard}`
  if (index === undefined) return { ...host, nftables }
  return {
    ...host,
    nftables,
    // Uses a loose reverse path filter, because two nodes may briefly use different WireGuard devices.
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
