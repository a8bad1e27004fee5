import type { DataPathNode } from '../../../model/data-path.js'
import { hostPrefix, tunnelAddress, tunnelSubnet } from '../addresses.js'
import { nftChain } from '../plan/nft.js'
import type { DesiredNamespace } from '../plan/desired.js'
import { deviceOf, slots, type KeySlot } from './slots.js'

export interface TunnelRouting {
  /** The slot that carries the traffic. */
  readonly preferred: KeySlot
  /** Nodes that are reached by the other one. */
  readonly strays: readonly DataPathNode[]
}

/**
 * Adds to the host's namespace what leads encrypted networks through the tunnel, and nowhere else.
 * @param index of this node. Undefined while there is no tunnel: then packets are only stopped.
 */
export function withTunnel(
  host: DesiredNamespace,
  index: number | undefined,
  { preferred, strays }: TunnelRouting,
): DesiredNamespace {
  const devices = slots.map(deviceOf)
  // Without the devices, the default route would take the packets, and they would leave the host in plain.
  const guard = nftChain('sk_plain', [
    'type filter hook output priority 0; policy accept;',
    `oifname != { ${devices.map((device) => `"${device}"`).join(', ')} } ip daddr ${tunnelSubnet} drop`,
  ])
  const nftables = `${host.nftables}${guard}`
  if (index === undefined) return { ...host, nftables }
  return {
    ...host,
    nftables,
    // For a moment, two nodes may prefer different slots.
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
