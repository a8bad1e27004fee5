// Finds the container behind each route that a container has added. `peer-routes.ts` turns the result into rules.
import { groupBy } from '../../../env/group-by.js'
import {
  maxClientRoutes,
  maxRouterClients,
  type NetworkTable,
  type NetworkTables,
  type RouterClient,
} from '../../../model/networks/data-path.js'
import { formatIpSubnet, parseIpSubnet, withoutPrefix } from '../../../model/networks/ip.js'
import { hostPrefix, isIpv6 } from '../addresses.js'
import type { LocalEndpoint } from '../local-endpoint.js'
import { byId } from './balancing.js'
import {
  findHolders,
  isInside,
  prefixLength,
  type ContainerSetups,
  type OwnRoute,
} from './container-setup.js'

export type ResolvedRoute = RouterClient['routes'][number]

/** The `router` of a route whose next hop no container has. */
export const noRouter = '0.0.0.0'

export interface RouterInput extends Pick<NetworkTable, 'endpoints' | 'services'> {
  readonly local: readonly LocalEndpoint[]
  /** The owners of the addresses that local containers have added. */
  readonly holders: ReadonlyMap<string, LocalEndpoint>
}

/** Returns the IPv4 address of the container that a next hop stands for. */
export function findRouter(nextHop: string, { endpoints, services, local, holders }: RouterInput): string {
  // A script that looks up its router by name gets a virtual IP.
  const service = [...services.values()].find(({ virtualIps }) => virtualIps.includes(nextHop))
  const tasks = [...endpoints.values()].filter(({ isGivenUp }) => isGivenUp !== true).sort(byId)
  const ofService = tasks.filter(({ serviceId }) => service !== undefined && serviceId === service.id)
  const owner =
    [...local, ...tasks].find(({ addresses }) => addresses.includes(nextHop)) ??
    holders.get(nextHop) ??
    ofService.find(({ serving }) => serving) ??
    ofService[0]
  return owner?.addresses[0] ?? noRouter
}

/** An on-link route leads to each peer that has added an address in it. */
export function resolveRoutes(
  client: LocalEndpoint,
  routes: readonly OwnRoute[],
  input: RouterInput,
): readonly ResolvedRoute[] {
  const unclaimed = new Map([...input.holders].filter(([address, one]) => one !== client && !isIpv6(address)))
  const routers = new Map<string, string>()
  const resolved: ResolvedRoute[] = []
  for (const { destination, peer } of routes) {
    // A route with a longer prefix comes first, and keeps its addresses.
    for (const [
      address,
      {
        addresses: [router = noRouter],
      },
    ] of unclaimed) {
      if (!isInside(destination, address)) continue
      unclaimed.delete(address)
      if (peer === 'on-link') resolved.push({ destination: hostPrefix(address), router })
    }
    // `ip route add default dev eth0` has no peer in mind.
    if (peer === undefined || (peer === 'on-link' && prefixLength({ destination }) === 0)) {
      resolved.push({ destination })
      continue
    }
    const router = routers.get(peer) ?? findRouter(peer, input)
    routers.set(peer, router)
    resolved.push({ destination, router })
  }
  return resolved
}

/**
 * Lists the local containers that have a router on another node.
 * @returns those that fit into the node's report, and the others.
 */
export function listRouterClients(
  endpoints: readonly LocalEndpoint[],
  tables: NetworkTables | undefined,
  setups: ContainerSetups,
): { readonly reported: readonly RouterClient[]; readonly leftOut: readonly RouterClient[] } {
  const all: RouterClient[] = []
  for (const [networkId, local] of groupBy(setups.size === 0 ? [] : endpoints, (one) => one.networkId)) {
    const table = tables?.networks.get(networkId)
    if (table === undefined) continue
    const input = { ...table, local, holders: findHolders(table, local, setups) }
    const elsewhere = [...table.endpoints.values()].filter(({ nodeId }) => nodeId !== tables?.nodeId)
    const remote = new Set(elsewhere.flatMap(({ addresses }) => addresses))
    const subnet = table.network.subnets[0]?.subnet ?? ''
    for (const client of local) {
      const own = resolveRoutes(client, setups.get(client.id)?.routes ?? [], input)
      const wide = own.filter(({ router }) => router !== undefined && remote.has(router))
      // Keep these routes and their exceptions. The network's own subnet is always one.
      const routes = own.filter((route) => {
        const start = withoutPrefix(route.destination)
        if (wide.includes(route)) return true
        return !isInside(subnet, start) && wide.some(({ destination }) => isInside(destination, start))
      })
      if (routes.length > 0) all.push({ networkId, address: client.addresses[0] ?? '', routes })
    }
  }
  const reported = all.filter(({ routes }) => routes.length <= maxClientRoutes).slice(0, maxRouterClients)
  return { reported, leftOut: all.filter((client) => !reported.includes(client)) }
}

/** Returns the routes of another node's report in the form that `nft` accepts. One bad subnet would fail all rules. */
export const cleanRoutes = ({ routes }: RouterClient): readonly ResolvedRoute[] =>
  routes.flatMap((route) => {
    const subnet = parseIpSubnet(route.destination)
    return subnet?.family === 4 ? { ...route, destination: formatIpSubnet(subnet) } : []
  })
