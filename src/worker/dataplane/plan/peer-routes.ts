// Lets a container route through a peer, such as a VPN.
//
// A routed packet does not carry its next hop. So the network's namespace repeats the container's choice, and marks the
// packet for a routing table that leads to the peer. In return, that peer may send it packets from the addresses that it
// routes there. No other container gets those, and no source may be an address of the network.
//
// If the peer is on another node, the table leads to that node, which repeats the choice again.
import type { DataPathEndpoint, DataPathNode } from '../../../model/networks/data-path.js'
import { parseIp } from '../../../model/networks/ip.js'
import { nodeAddress } from '../addresses.js'
import type { LocalEndpoint } from '../local-endpoint.js'
import type { DesiredEntries, DesiredRoute } from './desired.js'
import { buildRoute } from './mesh-nodes.js'
import { nftChain } from './nft.js'
import type { OverlayInput } from './overlay-input.js'
import { cleanRoutes, findRouter, resolveRoutes, type ResolvedRoute } from './routers.js'
import { uplinkDevice } from './uplink.js'
import { overlayDevice } from './vxlan-senders.js'

export interface PeerRouting extends Pick<DesiredEntries, 'routes' | 'rules'> {
  readonly chains: readonly string[]
  /** Rules for the filter of forged sources. They leave the routers' packets to `chains`. */
  readonly exemptions: readonly string[]
}

export interface RemoteEndpoint {
  readonly endpoint: DataPathEndpoint
  readonly node: DataPathNode
}

interface Client {
  /** Names its chains. */
  readonly name: string
  /** Match the packets that it sends and gets. */
  readonly from: string
  readonly to: string
  readonly routes: readonly ResolvedRoute[]
}

const rulePriority = 500

/**
 * A router's IPv4 address is also its mark and the number of its table, so neither changes with its peers. No table has
 * the number 1, which `noRouter` gets.
 */
const getTable = (address: string) => Number(parseIp(address)?.value ?? 0) || 1

/** @param holders the owners of the addresses that containers have added. */
export function planPeerRoutes(
  input: OverlayInput,
  holders: ReadonlyMap<string, LocalEndpoint>,
  remote: readonly RemoteEndpoint[],
): PeerRouting {
  const { network, local, setups, hostAccess } = input
  const known = { ...input, holders }
  const ownClients = local.flatMap((endpoint): Client | [] => {
    const { id, device } = endpoint
    const own = setups?.get(id)?.routes ?? []
    if (own.length === 0) return []
    const routes = resolveRoutes(endpoint, own, known)
    return { name: device, from: `iifname "${device}"`, to: `oifname "${device}"`, routes }
  })
  const clients = [...ownClients, ...listRemoteClients(input, remote)]
  if (clients.length === 0) return { routes: [], rules: [], chains: [], exemptions: [] }

  const subnet = network.subnets[0]?.subnet
  const used = new Set(clients.flatMap(({ routes }) => routes.flatMap(({ router }) => router ?? [])))
  const devices = new Map(
    local.flatMap(({ device, addresses: [address = ''] }) => (used.has(address) ? [[address, device]] : [])),
  )
  const ways = new Map<string, DesiredRoute>()
  for (const { endpoint, node } of remote) {
    const [address = ''] = endpoint.addresses
    if (used.has(address)) ways.set(address, buildRoute(address, overlayDevice, nodeAddress(node.index)))
  }
  for (const [address, device] of devices) ways.set(address, buildRoute(address, device, address))

  const forwarded = [...devices.values()].map((device) => `iifname "${device}" ip saddr != ${subnet}`)
  const checks = forwarded.map((match) => `${match} goto sk_forwarded`)
  const ofHost = (hostAccess?.routes ?? []).flatMap(({ destination, via }) => {
    const device = devices.get(findRouter(via, known))
    return device === undefined ? [] : `iifname "${device}" ip saddr ${destination} accept`
  })
  return {
    routes: [...ways].map(([router, way]) => ({ ...way, destination: 'default', table: getTable(router) })),
    rules: [...ways.keys()].map(getTable).map((table) => ({
      family: 4,
      priority: rulePriority,
      mark: table,
      mask: 0xffffffff,
      action: { table },
    })),
    exemptions: forwarded.map((match) => `${match} meta pkttype host accept`),
    chains: [
      ...clients.flatMap(({ name, routes }) => [
        nftChain(`sk_from-${name}`, routes.map(markPacket)),
        nftChain(`sk_to-${name}`, [...routes.flatMap((route) => checkSource(route, devices)), 'drop']),
      ]),
      nftChain('sk_peer-routes', [
        'type filter hook prerouting priority -150; policy accept;',
        // The replies of a published port return the way that its client has come.
        `ct status dnat ct original ip daddr != ${subnet} accept`,
        ...clients.map(({ name, from }) => `${from} ip daddr != ${subnet} goto sk_from-${name}`),
      ]),
      nftChain('sk_forwarded', [
        ...ofHost,
        ...clients.map(({ name, to }) => `${to} goto sk_to-${name}`),
        'drop',
      ]),
      nftChain('sk_filter-routers-in', ['type filter hook input priority -3; policy accept;', ...checks]),
      nftChain('sk_filter-routers', ['type filter hook forward priority -4; policy accept;', ...checks]),
      nftChain('sk_filter-no-router', [
        'type filter hook forward priority -3; policy accept;',
        // The table is empty as soon as the router's interface is gone. What was meant for a VPN must not leave then.
        `meta mark != 0 oifname "${uplinkDevice}" reject with icmpx type host-unreachable`,
      ]),
      nftChain('sk_remote-routers', [
        'type filter hook postrouting priority 110; policy accept;',
        // Only a container's routes within the network have the tunnel's MTU.
        `oifname "${overlayDevice}" tcp flags syn / syn,rst tcp option maxseg size set rt mtu`,
        // The host would route the outer VXLAN packet by the mark.
        `oifname "${overlayDevice}" meta mark set 0`,
      ]),
    ],
  }
}

/** Returns the containers of other nodes that use a local router. A node speaks only for its own containers. */
function listRemoteClients(
  { network, local }: OverlayInput,
  remote: readonly RemoteEndpoint[],
): readonly Client[] {
  const isLocal = (router = '') => local.some(({ addresses }) => addresses[0] === router)
  // A task and its successor can both be listed with a fixed address.
  const nodes = new Map(remote.map(({ endpoint, node }) => [endpoint.addresses[0], node]))
  return [...nodes].flatMap(([client, node]) => {
    const report = node.routerClients?.find(
      ({ networkId, address }) => networkId === network.id && address === client,
    )
    if (report === undefined || !report.routes.some(({ router }) => isLocal(router))) return []
    return {
      name: String(getTable(report.address)),
      from: `iifname "${overlayDevice}" ip saddr ${report.address}`,
      to: `oifname "${overlayDevice}" ip daddr ${report.address}`,
      routes: cleanRoutes(report).map((route) =>
        isLocal(route.router) ? route : { destination: route.destination },
      ),
    }
  })
}

const markPacket = ({ destination, router }: ResolvedRoute): string =>
  `ip daddr ${destination}${router === undefined ? '' : ` meta mark set ${getTable(router)}`} accept`

/** @param devices the interface of each local router. */
function checkSource(
  { destination, router = '' }: ResolvedRoute,
  devices: ReadonlyMap<string, string>,
): readonly string[] {
  const device = devices.get(router)
  const accept = device === undefined ? [] : [`ip saddr ${destination} iifname "${device}" accept`]
  return [...accept, `ip saddr ${destination} drop`]
}
