// Lets a host and the containers of a Compose project see each other at their addresses in the project's network.
//
// Two namespaces then have the gateway address: the network's and the host's. So on the way between them, a packet for
// that address goes to `hostAlias`, and one from that address comes from the host's address in `docker_gwbridge`.
import { hostAlias, loopbackSubnet } from '../addresses.js'
import type { Gateway } from '../gateway.js'
import type { DesiredEntries } from './desired.js'
import { dropForgedSource } from './firewall.js'
import type { HostAccess } from './host-access.js'
import { buildRoute } from './mesh-nodes.js'
import { nftChain, nftMap, nftSet } from './nft.js'
import type { PublishedPort } from './published.js'
import { getUplinkPeer, overlayUplinkMacs, uplinkDevice } from './uplink.js'

/** Returns the gateway namespace's routes to a network, and to the host at that network's gateway address. */
export function buildAccessEntries(access: HostAccess, { subnets }: Gateway): Partial<DesiredEntries> {
  const { networkId, subnet, gateway, routes } = access
  const device = getUplinkPeer(networkId)
  const destinations = [subnet, ...routes.map(({ destination }) => destination)]
  return {
    routes: [
      ...destinations.map((destination) => buildRoute(destination, device, gateway)),
      buildRoute(gateway, uplinkDevice, subnets[0].gateway),
    ],
    neighbours: [{ device, address: gateway, mac: overlayUplinkMacs.inner }],
  }
}

/**
 * Returns the translations of the gateway namespace.
 * @param hostAddresses the host's IPv4 addresses.
 */
export function buildAccessTranslations(
  hostAccess: readonly HostAccess[],
  { subnets: [{ gateway: host }] }: Gateway,
  hostAddresses: readonly string[],
): readonly string[] {
  if (hostAccess.length === 0) return []
  const gateways = hostAccess.map(({ gateway }) => gateway)
  // A container's first network decides.
  const shown = new Map(
    hostAccess
      .toReversed()
      .flatMap(({ members, showsAddresses }) =>
        members.map(({ address, gatewayAddress }) => [gatewayAddress, showsAddresses && address] as const),
      ),
  )
  // A container that calls the host in `docker_gwbridge` has its source address there.
  const called = new Set([...hostAddresses, ...gateways].filter((address) => address !== host))
  return [
    nftSet('sk_gateways', 'ipv4_addr', gateways),
    nftSet('sk_host-addresses', 'ipv4_addr', [...called]),
    nftMap(
      'sk_gateway-of',
      'ifname : ipv4_addr',
      hostAccess.map(({ networkId, gateway }) => `"${getUplinkPeer(networkId)}" : ${gateway}`),
    ),
    nftMap(
      'sk_own-address',
      'ipv4_addr : ipv4_addr',
      [...shown].flatMap(([outer, own]) => (own === false ? [] : `${outer} : ${own}`)),
    ),
    nftChain('sk_access-pre', [
      'type nat hook prerouting priority -99; policy accept;',
      `ip daddr ${hostAlias} dnat ip to iifname map @sk_gateway-of`,
    ]),
    nftChain('sk_access-post', [
      'type nat hook postrouting priority 101; policy accept;',
      `iifname "${uplinkDevice}" ip saddr @sk_gateways snat ip to ${host}`,
      `oifname "${uplinkDevice}" ct original ip daddr != ${hostAlias} ip daddr @sk_host-addresses snat ip to ip saddr map @sk_own-address`,
    ]),
  ]
}

/** Returns the published ports that lead to a local container of a project. They see the host's address as it is. */
export function listProjectPorts(
  ports: readonly PublishedPort[],
  hostAccess: readonly HostAccess[],
): readonly PublishedPort[] {
  const local = new Set(hostAccess.flatMap(({ members }) => members.map((one) => one.gatewayAddress)))
  return local.size === 0 ? [] : ports.filter(({ targets }) => targets.some((target) => local.has(target)))
}

/** Lets the host's own connection to a port of `listProjectPorts` keep its source, unless that is a loopback address. */
export const keepHostSource = ({ device }: Gateway): string =>
  `oifname "${device}" ct original ip saddr != ${loopbackSubnet} ip daddr . meta l4proto . th dport @sk_project-ports fib saddr type local accept`

/** Returns the host's rules for the subnets in which it has an address. */
export function buildHostAccessRules(
  hostAccess: readonly HostAccess[],
  projectPorts: readonly PublishedPort[],
  { device, subnets: [{ gateway }] }: Gateway,
): readonly string[] {
  const ports = nftSet('sk_project-ports', 'ipv4_addr . inet_proto . inet_service', [
    ...new Set(projectPorts.map(({ protocol, to }) => `${to.host} . ${protocol} . ${to.port}`)),
  ])
  if (hostAccess.length === 0) return [ports]
  return [
    ports,
    nftChain('sk_filter-projects', [
      'type filter hook prerouting priority -309; policy accept;',
      // The user's rules trust these sources.
      ...hostAccess.map(
        ({ subnet }) => `ip saddr ${subnet} iifname != { "${device}", "lo" } ${dropForgedSource}`,
      ),
    ]),
    nftChain('sk_project-post', [
      'type nat hook postrouting priority 102; policy accept;',
      // Hairpin NAT for a container that calls a published port.
      ...hostAccess.map(
        ({ subnet }) => `iifname "${device}" oifname "${device}" ip saddr ${subnet} snat ip to ${gateway}`,
      ),
    ]),
  ]
}
