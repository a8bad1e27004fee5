import { loopbackSubnet, probePort, tunnelSubnet } from '../addresses.js'
import type { Gateway } from '../gateway.js'
import { byFamily, families, getFamily } from './families.js'
import type { GatewayEndpoint } from './gateway-endpoints.js'
import type { HostAccess } from './host-access.js'
import { nftChain, nftSet } from './nft.js'
import { groupBy } from '../../../env/group-by.js'
import { memoize } from '../../../env/memoize.js'
import { uplinkDevice } from './uplink.js'
import type { PortMapping } from '../local-endpoint.js'

/**
 * The nftables filter rules for the host and for the gateway namespace, the network namespace that routes between the
 * containers and the host. Each chain lists what is allowed, and refuses the rest. Rules trust interfaces, never source
 * addresses. A table in `docs/contributing/threat-model.md` summarizes the result.
 *
 * The interfaces are `skg*` (to a container, or its overlay network), `uplink` (from the gateway namespace to the host), `skmesh` (the routing
 * mesh, to other nodes) and `skwg*` (the WireGuard tunnel).
 */

/** A local container, and its ports that are the targets of published ports. */
export interface PublishedContainer {
  readonly gatewayEndpoint: GatewayEndpoint
  readonly ports: readonly { readonly protocol: PortMapping['protocol']; readonly port: number }[]
}

const neighbourDiscovery = 'icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert }'
const fromHost = `iifname "${uplinkDevice}"`

export function buildGatewayFirewall(
  { connectsContainers, subnets }: Gateway,
  gatewayEndpoints: readonly GatewayEndpoint[],
  published: readonly PublishedContainer[],
  hostAccess: readonly HostAccess[] = [],
): readonly string[] {
  const isolated = gatewayEndpoints.filter((endpoint) => endpoint.isolated).map(({ device }) => `"${device}"`)
  const ownAddresses = groupBy(
    hostAccess.flatMap(({ members }) => members),
    ({ gatewayAddress }) => gatewayAddress,
  )
  const targets = published.map((container) => listTargets(container))
  // The host also reaches a published port at the container's own address.
  for (const { gatewayEndpoint, ports } of published)
    for (const { address } of ownAddresses.get(gatewayEndpoint.addresses[0] ?? '') ?? [])
      targets.push(byFamily(ports.map(({ protocol, port }) => `${address} . ${protocol} . ${port}`)))
  const acceptTargets = families.map(
    ({ ip, name }) => `${ip} daddr . meta l4proto . th dport @${name('sk_targets')} accept`,
  )
  return [
    nftSet('sk_internal', 'ifname', [...new Set(isolated)]),
    nftSet(
      'sk_reachable',
      'ipv4_addr',
      hostAccess.flatMap(({ addresses }) => addresses),
    ),
    ...families.map(({ ip, name, type }) =>
      nftSet(name('sk_targets'), `${type} . inet_proto . inet_service`, [
        ...new Set(targets.flatMap((target) => target[ip])),
      ]),
    ),
    nftChain('sk_filter-addresses', [
      'type filter hook prerouting priority -310; policy accept;',
      `iifname "skg*" ${dropForgedSource}`,
      ...families.map(({ ip, meshSubnets }) => `${fromHost} ${ip} saddr { ${meshSubnets.join(', ')} } drop`),
    ]),
    nftChain('sk_filter-forward', [
      'type filter hook forward priority 0; policy accept;',
      // While its route is missing, a packet for a task on another node would leave the host unencrypted.
      ...families.map(
        ({ ip, meshSubnets }) => `oifname "${uplinkDevice}" ${ip} daddr { ${meshSubnets.join(', ')} } drop`,
      ),
      'ct state established,related accept',
      'ct state != new drop',
      'iifname @sk_internal drop',
      `iifname "skg*" oifname "${uplinkDevice}" accept`,
      ...(connectsContainers ? subnets : []).map(
        ({ subnet }) =>
          `iifname "skg*" oifname "skg*" oifname != @sk_internal ${getFamily(subnet).ip} daddr ${subnet} accept`,
      ),
      ...acceptTargets.map((rule) => `iifname "skmesh" ct status dnat ${rule}`),
      `${fromHost} ct status dnat accept`,
      ...acceptTargets.map((rule) => `${fromHost} ${rule}`),
      // The host forwards no new connection of others to these addresses, unless the user translates it.
      `${fromHost} ip daddr @sk_reachable accept`,
      ...hostAccess.flatMap(({ routes }) =>
        routes.map(({ destination }) => `${fromHost} ip daddr ${destination} accept`),
      ),
      `${fromHost} reject`,
      'drop',
    ]),
    nftChain('sk_filter-in', [
      'type filter hook input priority -5; policy accept;',
      'ct state established,related accept',
      // Nothing listens here, so the kernel refuses connections to a port whose last container has just left.
      `${fromHost} accept`,
      `iifname "skmesh" tcp dport ${probePort} reject with tcp reset`,
      'iifname "skmesh" icmp type echo-request accept',
      'iifname "skmesh" icmpv6 type echo-request accept',
      `iifname "skg*" ${neighbourDiscovery} accept`,
      'drop',
    ]),
  ]
}

export const buildHostFirewall = ({ device, subnets }: Gateway): readonly string[] => [
  nftChain('sk_filter-addresses', [
    'type filter hook prerouting priority -310; policy accept;',
    // Drops packets from containers to loopback addresses. Docker 20.10 would forward them to ports published on
    // 127.0.0.1, and Podman enables `route_localnet` on its bridges, which exposes the host's own services.
    `ip daddr ${loopbackSubnet} iifname { "${device}", "podman*", "cni-podman*" } drop`,
    // Drop packets that claim a container's address but arrive on another interface. Use a reverse path check, because
    // the host may route a part of the subnet elsewhere, such as to a VPN.
    ...subnets.map(
      ({ subnet }) =>
        `${getFamily(subnet).ip} saddr ${subnet} iifname != { "${device}", "lo" } ${dropForgedSource}`,
    ),
    `ip saddr ${tunnelSubnet} iifname != { "skwg*", "lo" } drop`,
    `ip daddr ${tunnelSubnet} iifname != { "skwg*", "lo" } drop`,
  ]),
  nftChain('sk_filter-forward', [
    'type filter hook forward priority 0; policy accept;',
    `iifname != "${device}" oifname != "${device}" accept`,
    'ct state established,related accept',
    'ct state != new drop',
    'ct status dnat accept',
    // This also accepts traffic to Docker's user-defined bridges, which we cannot recognize by interface name. Docker's
    // own rules block that traffic instead.
    `oifname != { "${device}", "docker0", "podman*", "cni-podman*" } accept`,
    'drop',
  ]),
]

export const tunnelFirewall = nftChain('sk_filter-tunnel', [
  'type filter hook forward priority 0; policy accept;',
  'iifname "skwg*" drop',
  'oifname "skwg*" drop',
])

const listTargets = memoize(({ gatewayEndpoint, ports }: PublishedContainer) =>
  byFamily(
    gatewayEndpoint.addresses.flatMap((address) =>
      ports.map(({ protocol, port }) => `${address} . ${protocol} . ${port}`),
    ),
  ),
)

/** Drops packets with a forged source. Each container has its own route, so a reverse path check detects them. */
export const dropForgedSource = 'fib saddr . iif oif missing drop'
