// Lets a container route through a peer on the same node, such as a VPN.
//
// A routed packet does not carry its next hop. So the network's namespace repeats the container's choice, and marks the
// packet for a routing table that leads to the peer. In return, that peer may send it packets from the addresses that it
// routes there. No other container gets those, and no source may be an address of the network.
import { parseIp } from '../../../model/networks/ip.js'
import { hostPrefix, isIpv6 } from '../addresses.js'
import type { LocalEndpoint } from '../local-endpoint.js'
import { isInside, prefixLength, type OwnRoute } from './container-setup.js'
import type { DesiredEntries } from './desired.js'
import { buildRoute } from './mesh-nodes.js'
import { nftChain } from './nft.js'
import type { OverlayInput } from './overlay-input.js'
import { uplinkDevice } from './uplink.js'
import { overlayDevice } from './vxlan-senders.js'

export interface PeerRouting extends Pick<DesiredEntries, 'routes' | 'rules'> {
  readonly chains: readonly string[]
  /** Rules for the filter of forged sources. They leave the routers' packets to `chains`. */
  readonly exemptions: readonly string[]
}

interface ResolvedRoute {
  readonly destination: string
  /** `absent` if no local container has the next hop. Undefined if the route leads to no peer. */
  readonly router?: LocalEndpoint | 'absent'
}

/** The mark of packets whose router is absent. No table has this number. */
const noTable = 1
const rulePriority = 500

/** A router's IPv4 address is also its mark and the number of its table, so neither changes with its peers. */
const getTable = ({ addresses: [address = ''] }: LocalEndpoint) => Number(parseIp(address)?.value ?? noTable)

/** @param holders the owners of the addresses that containers have added. */
export function planPeerRoutes(
  input: OverlayInput,
  holders: ReadonlyMap<string, LocalEndpoint>,
): PeerRouting {
  const { network, local, setups, hostAccess } = input
  const clients = local.flatMap((endpoint) => {
    const own = setups?.get(endpoint.id)?.routes ?? []
    return own.length === 0 ? [] : { device: endpoint.device, routes: resolve(endpoint, own, local, holders) }
  })
  if (clients.length === 0) return { routes: [], rules: [], chains: [], exemptions: [] }

  const subnet = network.subnets[0]?.subnet
  const all = clients.flatMap(({ routes }) => routes)
  const routers = [...new Set(all.flatMap(({ router }) => (typeof router === 'object' ? router : [])))]
  const forwarded = routers.map(({ device }) => `iifname "${device}" ip saddr != ${subnet}`)
  const checks = forwarded.map((match) => `${match} goto sk_forwarded`)
  const ofHost = (hostAccess?.routes ?? []).flatMap(({ destination, via }) => {
    const router = findRouter(via, local, holders)
    return router === undefined ? [] : `iifname "${router.device}" ip saddr ${destination} accept`
  })
  return {
    routes: routers.map((router) => {
      const [address = ''] = router.addresses
      return {
        ...buildRoute(address, router.device, address),
        destination: 'default',
        table: getTable(router),
      }
    }),
    rules: routers.map(getTable).map((table) => ({
      family: 4,
      priority: rulePriority,
      mark: table,
      mask: 0xffffffff,
      action: { table },
    })),
    exemptions: forwarded.map((match) => `${match} meta pkttype host accept`),
    chains: [
      ...clients.flatMap(({ device, routes }) => [
        nftChain(`sk_from-${device}`, routes.map(markPacket)),
        nftChain(`sk_to-${device}`, [...routes.flatMap(checkSource), 'drop']),
      ]),
      nftChain('sk_peer-routes', [
        'type filter hook prerouting priority -150; policy accept;',
        // The replies of a published port return the way that its client has come.
        `ct status dnat ct original ip daddr != ${subnet} accept`,
        ...clients.map(({ device }) => `iifname "${device}" ip daddr != ${subnet} goto sk_from-${device}`),
      ]),
      nftChain('sk_forwarded', [
        ...ofHost,
        ...clients.map(({ device }) => `oifname "${device}" goto sk_to-${device}`),
        'drop',
      ]),
      nftChain('sk_filter-routers-in', ['type filter hook input priority -3; policy accept;', ...checks]),
      nftChain('sk_filter-routers', ['type filter hook forward priority -4; policy accept;', ...checks]),
      nftChain('sk_filter-no-router', [
        'type filter hook forward priority -3; policy accept;',
        // The table is empty as soon as the router's interface is gone. What was meant for a VPN must not leave then.
        `meta mark != 0 oifname { "${uplinkDevice}", "${overlayDevice}" } reject with icmpx type host-unreachable`,
      ]),
    ],
  }
}

const findRouter = (
  address: string,
  local: readonly LocalEndpoint[],
  holders: ReadonlyMap<string, LocalEndpoint>,
) => local.find(({ addresses }) => addresses.includes(address)) ?? holders.get(address)

/** Finds the container behind each route. An on-link route leads to each peer that has added an address in it. */
function resolve(
  client: LocalEndpoint,
  routes: readonly OwnRoute[],
  local: readonly LocalEndpoint[],
  holders: ReadonlyMap<string, LocalEndpoint>,
): readonly ResolvedRoute[] {
  const unclaimed = new Map([...holders].filter(([address, one]) => one !== client && !isIpv6(address)))
  const resolved: ResolvedRoute[] = []
  for (const { destination, peer } of routes) {
    // A route with a longer prefix comes first, and keeps its addresses.
    for (const [address, router] of unclaimed) {
      if (!isInside(destination, address)) continue
      unclaimed.delete(address)
      if (peer === 'on-link') resolved.push({ destination: hostPrefix(address), router })
    }
    if (peer === undefined) resolved.push({ destination })
    // As with `ip route add default dev eth0`, which has no peer in mind.
    else if (peer === 'on-link' && prefixLength({ destination }) === 0) resolved.push({ destination })
    else resolved.push({ destination, router: findRouter(peer, local, holders) ?? 'absent' })
  }
  return resolved
}

function markPacket({ destination, router }: ResolvedRoute): string {
  const mark =
    router === undefined ? '' : ` meta mark set ${router === 'absent' ? noTable : getTable(router)}`
  return `ip daddr ${destination}${mark} accept`
}

const checkSource = ({ destination, router }: ResolvedRoute): readonly string[] => [
  ...(typeof router === 'object' ? [`ip saddr ${destination} iifname "${router.device}" accept`] : []),
  `ip saddr ${destination} drop`,
]
