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
 * refuses the rest. Rules trust interfaces, never source addresses. `docs/security.md` summarizes the result in a
 * table.
 */

/** A local container, and its ports that are the targets of published ports. */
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
  const isolated = gatewayEndpoints.filter((endpoint) => endpoint.isolated).map(({ device }) => `"${device}"`)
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
      // Drops packets from containers to loopback addresses. Docker 20.10 would forward them to ports published on
      // 127.0.0.1, and Podman enables `route_localnet` on its bridges, which exposes the host's own services.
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
      // This also accepts traffic to Docker's user-defined bridges, which we cannot recognize by interface name. The
      // iptables rule in `firewallIptables` blocks that traffic instead.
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
    // Filters traffic from the host itself to containers. The first rule accepts connections to published ports,
    // because this hook still sees the output interface that was chosen before DNAT.
    nftChain('sk_guard-out', [
      'type filter hook output priority 0; policy accept;',
      `oifname != ${toContainers} accept`,
      'ct state established,related accept',
      `${neighbourDiscovery} accept`,
      ...families.map(({ ip, nodeSubnet }) => `${ip} daddr ${nodeSubnet} accept`),
      // Lets Skep's userspace proxies, which serve published ports to IPv6 clients and on ::1, connect to containers.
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

/** Drops packets with a forged source. Each container has its own route, so a reverse path check detects them. */
export const dropForgedSource = 'fib saddr . iif oif missing drop'

/**
 * Keeps Skep's containers out of Docker's bridge networks, with a rule that jumps to Docker's isolation chain. We add
 * it to two chains, because neither is reliable alone. In FORWARD, Docker 20.10 inserts the rules for each new network
 * above ours, and it flushes DOCKER-ISOLATION-STAGE-1 on startup.
 */
export const firewallIptables = (family: 4 | 6): readonly DesiredIptablesRule[] =>
  (['FORWARD', 'DOCKER-ISOLATION-STAGE-1'] as const).map((chain) => ({
    family,
    chain,
    position: 'first',
    rule: '-i skg+ -m conntrack ! --ctstate RELATED,ESTABLISHED,DNAT -j DOCKER-ISOLATION-STAGE-2',
  }))
