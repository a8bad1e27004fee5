import { loopbackSubnet, probePort } from '../addresses.js'
import { byFamily, families } from './families.js'
import type { GatewayEndpoint } from './gateway-endpoints.js'
import { nftChain, nftSet } from './nft.js'
import { proxyFilter } from './proxy-rules.js'
import { remember } from './remember.js'
import type { PortMapping } from '../local-endpoint.js'
import type { ProxiedPort, DesiredIptablesRule } from './desired.js'

/**
 * Decides what may enter and leave Skep's interfaces in the host's namespace. Each chain lists what is allowed, and
 * refuses the rest. Rules trust interfaces, never source addresses. `docs/security.md` has the resulting table.
 */

/** A container of this node, and its own ports that published ports lead to. */
export interface PublishedContainer {
  readonly gatewayEndpoint: GatewayEndpoint
  readonly ports: readonly { readonly protocol: PortMapping['protocol']; readonly port: number }[]
}

const toContainers = '{ "skg*", "skmesh" }'
const neighbourDiscovery = 'icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert }'

export function firewallRules(
  gatewayEndpoints: readonly GatewayEndpoint[],
  published: readonly PublishedContainer[],
  proxied: readonly ProxiedPort[],
): readonly string[] {
  const isolated = gatewayEndpoints
    .filter((gatewayEndpoint) => gatewayEndpoint.isolated)
    .map(({ device }) => `"${device}"`)
  const targets = published.map((container) => targetsOf(container))
  const acceptTargets = families.map(
    ({ ip, name }) => `${ip} daddr . meta l4proto . th dport @${name('sk_targets')} accept`,
  )
  return [
    nftSet('sk_internal', 'ifname', isolated),
    ...families.map(({ ip, name, type }) =>
      nftSet(name('sk_targets'), `${type} . inet_proto . inet_service`, [
        ...new Set(targets.flatMap((one) => one[ip])),
      ]),
    ),
    nftChain('sk_guard-addresses', [
      'type filter hook prerouting priority -310; policy accept;',
      `iifname "skg*" ${dropForgedSource}`,
      // Docker 20.10 would translate these packets to the ports that its containers publish at 127.0.0.1.
      // Podman turns on `route_localnet` for its bridges, which opens the host's own services there.
      `iifname { "skg*", "podman*", "cni-podman*" } ip daddr ${loopbackSubnet} drop`,
      'iifname { "skg*", "skmesh", "skwg*", "lo" } accept',
      ...families.flatMap(({ ip, ownSubnets }) =>
        ['saddr', 'daddr'].map((field) => `${ip} ${field} { ${ownSubnets.join(', ')} } drop`),
      ),
    ]),
    nftChain('sk_guard-forward', [
      'type filter hook forward priority 0; policy accept;',
      'iifname "skwg*" drop',
      'oifname "skwg*" drop',
      `iifname != ${toContainers} oifname != ${toContainers} accept`,
      'ct state established,related accept',
      'ct state != new drop',
      'iifname @sk_internal drop',
      ...acceptTargets.map((rule) => `iifname "skmesh" ct status dnat ${rule}`),
      'iifname "skmesh" drop',
      'ct status dnat accept',
      // `firewallIptables` covers Docker's other bridges, whose names are unknown here.
      'oifname != { "skg*", "skmesh", "docker0", "podman*", "cni-podman*" } accept',
      'drop',
    ]),
    nftChain('sk_guard-in', [
      'type filter hook input priority -5; policy accept;',
      ...proxyFilter(proxied),
      `iifname != ${toContainers} accept`,
      'ct state established,related accept',
      `iifname "skmesh" tcp dport ${probePort} reject with tcp reset`,
      'iifname "skmesh" icmp type echo-request accept',
      'iifname "skmesh" icmpv6 type echo-request accept',
      `iifname "skg*" ${neighbourDiscovery} accept`,
      'iifname "skg*" iifname != @sk_internal accept',
      'drop',
    ]),
    // This hook knows the interface from before the translation, so clients of published ports pass the first rule.
    nftChain('sk_guard-out', [
      'type filter hook output priority 0; policy accept;',
      `oifname != ${toContainers} accept`,
      'ct state established,related accept',
      `${neighbourDiscovery} accept`,
      ...families.map(({ ip, nodeSubnet }) => `${ip} daddr ${nodeSubnet} accept`),
      // For the IPv6 proxy, and for the sockets that forward clients of ::1.
      ...acceptTargets,
      'reject',
    ]),
  ]
}

const targetsOf = remember(({ gatewayEndpoint, ports }: PublishedContainer) =>
  byFamily(
    gatewayEndpoint.addresses.flatMap((address) =>
      ports.map(({ protocol, port }) => `${address} . ${protocol} . ${port}`),
    ),
  ),
)

/** Each container has a route of its own, so the reverse path shows whether it uses its own address. */
export const dropForgedSource = 'fib saddr . iif oif missing drop'

/**
 * Keeps containers out of Docker's bridge networks, with the chain by which Docker separates its own. The rule is in two
 * chains: Docker 20.10 puts each new network above our rule in FORWARD, and empties its own chain when it starts.
 */
export const firewallIptables = (family: 4 | 6): readonly DesiredIptablesRule[] =>
  (['FORWARD', 'DOCKER-ISOLATION-STAGE-1'] as const).map((chain) => ({
    family,
    chain,
    position: 'first',
    rule: '-i skg+ -m conntrack ! --ctstate RELATED,ESTABLISHED,DNAT -j DOCKER-ISOLATION-STAGE-2',
  }))
