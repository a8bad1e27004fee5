import { isIpv6, gatewayAddress6, nodeAddress6 } from '../addresses.js'
import { isEntryMark } from './mesh-replies.js'
import type { Mesh } from './mesh-nodes.js'
import { nftChain } from './nft.js'
import type { ProxiedPort, DesiredIptablesRule } from './desired.js'

/** Leads IPv6 clients that entered at other nodes to the proxy, and its responses back. */
export function proxyRules(proxied: readonly ProxiedPort[], mesh: Mesh | undefined): readonly string[] {
  if (proxied.length === 0) return []
  const tasks = new Map(
    mesh?.tasks.map(({ gatewayEndpoint, addresses }) => [gatewayEndpoint?.addresses.find(isIpv6), addresses]),
  )
  const fromMesh = proxied.flatMap(({ protocol, address, port, proxyPort }) => {
    const task = tasks.get(address)?.find(isIpv6)
    return task === undefined
      ? []
      : `iifname "skmesh" ip6 daddr ${task} ${protocol} dport ${port} dnat ip6 to [${gatewayAddress6}]:${proxyPort}`
  })
  return [
    // Before `sk_pre`, which would choose the container itself.
    nftChain('sk_proxy-pre', ['type nat hook prerouting priority -106; policy accept;', ...fromMesh]),
    nftChain('sk_proxy-in', [
      'type nat hook input priority 95; policy accept;',
      // A socket responds only to a source that has a route, and this host may have none to the client. No node has index 0.
      `iifname "skmesh" ip6 daddr ${gatewayAddress6} snat ip6 to ${nodeAddress6(0)}`,
    ]),
    nftChain('sk_proxy-out', [
      'type route hook output priority -150; policy accept;',
      `ip6 saddr ${gatewayAddress6} ct mark ${isEntryMark} meta mark set ct mark`,
    ]),
  ]
}

/** Rules for the input hook. The proxy takes only clients of published ports. */
export function proxyFilter(proxied: readonly ProxiedPort[]): readonly string[] {
  if (proxied.length === 0) return []
  const ports = proxied.map(({ protocol, proxyPort }) => `${protocol} . ${proxyPort}`)
  const toProxy = `ip6 daddr ${gatewayAddress6} meta l4proto . th dport { ${ports.join(', ')} }`
  return [`${toProxy} ct status dnat iifname != @sk_internal accept`, `${toProxy} drop`]
}

/** As other clients of published ports, the proxy's pass DOCKER-USER instead of INPUT. The last rule ends up on top. */
export const proxyIptables: readonly DesiredIptablesRule[] = ['ACCEPT', 'DOCKER-USER'].map((target) => ({
  family: 6,
  chain: 'INPUT',
  position: 'first',
  rule: `-d ${gatewayAddress6} -m conntrack --ctstate DNAT -j ${target}`,
}))
