import type { DataPathEndpoint } from '../../../model/data-path.js'
import { challengePort } from '../../../model/sites.js'
import { nftChain, nftSet } from './nft.js'

/**
 * Returns the rules of the proxy network, which has only IPv4. They let proxies open connections to the ports in
 * `skep.http` and to each other's challenge port, and refuse all else. The nodes at both ends apply them.
 */
export function proxyNetworkRules(endpoints: readonly DataPathEndpoint[]): readonly string[] {
  const proxies = endpoints.flatMap(({ isProxy, addresses }) => (isProxy === true ? addresses : []))
  const targets = endpoints.flatMap(({ addresses, routes = [] }) =>
    addresses.flatMap((address) => routes.map(({ port }) => `${address} . ${port}`)),
  )
  return [
    nftSet('sk_proxies', 'ipv4_addr', [...new Set(proxies)]),
    nftSet('sk_sites', 'ipv4_addr . inet_service', [...new Set(targets)]),
    nftChain('sk_guard-sites', [
      'type filter hook forward priority 0; policy accept;',
      'ct state established,related accept',
      'ip saddr @sk_proxies ip daddr . tcp dport @sk_sites accept',
      `ip saddr @sk_proxies ip daddr @sk_proxies tcp dport ${challengePort} accept`,
      'drop',
    ]),
  ]
}
