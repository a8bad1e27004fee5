import { isIpv6, gatewayAddress6, nodeAddress6 } from '../addresses.js'
import { isEntryMark } from './mesh-replies.js'
import type { Mesh } from './mesh-nodes.js'
import { nftChain } from './nft.js'
import type { ProxiedPort, DesiredIptablesRule } from './desired.js'

/**
 * IPv6 clients reach IPv4-only containers through a proxy. Returns the rules that redirect connections from the routing
 * mesh to that proxy, and route its replies back to the node that the client connected to.
 */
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
    // Must run before the main prerouting chain, `sk_pre`, which would send the traffic straight to the container.
    nftChain('sk_proxy-pre', ['type nat hook prerouting priority -106; policy accept;', ...fromMesh]),
    nftChain('sk_proxy-in', [
      'type nat hook input priority 95; policy accept;',
      // This host may have no route back to the client. So SNAT the client to the mesh address of node index 0, which
      // no real node has, to make the proxy's replies routable.
      `iifname "skmesh" ip6 daddr ${gatewayAddress6} snat ip6 to ${nodeAddress6(0)}`,
    ]),
    nftChain('sk_proxy-out', [
      'type route hook output priority -150; policy accept;',
      `ip6 saddr ${gatewayAddress6} ct mark ${isEntryMark} meta mark set ct mark`,
    ]),
  ]
}

/** Returns input rules that block direct access to the IPv6 proxy, so it is only reachable through published ports. */
export function proxyFilter(proxied: readonly ProxiedPort[]): readonly string[] {
  if (proxied.length === 0) return []
  const ports = proxied.map(({ protocol, proxyPort }) => `${protocol} . ${proxyPort}`)
  const toProxy = `ip6 daddr ${gatewayAddress6} meta l4proto . th dport { ${ports.join(', ')} }`
  return [`${toProxy} ct status dnat iifname != @sk_internal accept`, `${toProxy} drop`]
}

/**
 * Filters connections to the IPv6 proxy with the DOCKER-USER chain, like any other connection to a published port, and
 * then accepts them so that they skip the rest of INPUT. Each rule is inserted at the top, so the last one runs first.
 */
export const proxyIptables: readonly DesiredIptablesRule[] = ['ACCEPT', 'DOCKER-USER'].map((target) => ({
  family: 6,
  chain: 'INPUT',
  position: 'first',
  rule: `-d ${gatewayAddress6} -m conntrack --ctstate DNAT -j ${target}`,
}))
