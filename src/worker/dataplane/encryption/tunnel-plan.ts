import { hostPrefix, tunnelAddress, tunnelDevice, tunnelSubnet } from '../addresses.js'
import { nftChain } from '../plan/nft.js'
import type { DesiredNamespace } from '../plan/desired.js'

/** Without this rule, packets for the tunnel would take the default route unencrypted while the device is down. */
const dropUnencrypted = nftChain('sk_plain', [
  'type filter hook output priority 0; policy accept;',
  `oifname != "${tunnelDevice}" ip daddr ${tunnelSubnet} drop`,
])

/**
 * Adds the WireGuard tunnel's address, route and firewall rule to the host's desired network state, so that traffic
 * on encrypted networks can only go through the tunnel.
 * @param index the node's number in the cluster, which determines its tunnel address. Undefined if there is no tunnel
 * yet, in which case that traffic is dropped.
 */
export function withTunnel(host: DesiredNamespace, index: number | undefined): DesiredNamespace {
  const nftables = `${host.nftables}${dropUnencrypted}`
  if (index === undefined) return { ...host, nftables }
  return {
    ...host,
    nftables,
    addresses: [...host.addresses, { device: tunnelDevice, address: hostPrefix(tunnelAddress(index)) }],
    routes: [...host.routes, { destination: tunnelSubnet, family: 4, device: tunnelDevice }],
  }
}
