import { isIpv6 } from '../addresses.js'
import type { LocalEndpoint } from '../local-endpoint.js'
import { nftChain } from './nft.js'

/**
 * Copies IPv4 broadcast and multicast packets to the network's other containers on this node, as the bridge of Docker's
 * overlay driver does. Applications use them to discover their peers. Docker does not send them to other nodes either.
 * @returns the body of a table of the family `ip`, because `inet` has no `dup`.
 */
export function buildBroadcastRules(local: readonly Pick<LocalEndpoint, 'device' | 'addresses'>[]): string {
  const copies = local.flatMap(({ device, addresses }) =>
    addresses
      .filter((address) => !isIpv6(address))
      .map((address) => `iifname != "${device}" dup to ${address}`),
  )
  return (
    nftChain('sk_broadcast', [
      // Run before IP reassembly. The kernel would not fragment the copy of a reassembled packet again.
      'type filter hook prerouting priority -450; policy accept;',
      'meta pkttype != { broadcast, multicast } accept',
      ...copies,
    ]) +
    nftChain('sk_broadcast_ttl', [
      'type filter hook output priority -450; policy accept;',
      // Undoes the TTL decrement of `dup`, because VRRP accepts only a TTL of 255, as proof that the sender is on-link.
      'ip ttl 254 ip ttl set 255',
    ])
  )
}
