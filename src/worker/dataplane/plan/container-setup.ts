// A container with NET_ADMIN can add addresses and routes. A bridge learns them by ARP, but a router must be told.
import { groupBy } from '../../../env/group-by.js'
import type { DataPathNetwork, NetworkTable, NetworkTables } from '../../../model/networks/data-path.js'
import { formatIp, getLastValue, isInSubnet, parseIp, parseIpSubnet } from '../../../model/networks/ip.js'
import type { LocalEndpoint } from '../local-endpoint.js'

/** A container's own settings, as far as they concern one of its overlay networks. They are hostile input. */
export interface ContainerSetup {
  /** The addresses that it has added, without prefix length. A later one has a higher number. */
  readonly addresses: ReadonlyMap<string, number>
  /** The IPv4 routes of its main table, longest prefix first. Empty unless one may lead to a peer. */
  readonly routes: readonly OwnRoute[]
  readonly isTooLarge?: true
}

export interface OwnRoute {
  readonly destination: string
  /** The next hop, or `on-link`. Absent if the route takes the network's gateway or another interface. */
  readonly peer?: string
}

/** By endpoint ID. Most containers have none. */
export type ContainerSetups = ReadonlyMap<string, ContainerSetup>

/** How many addresses and routes a container may have. Each can become a rule, and each change lists them all. */
export const maxOwnEntries = 500

export const prefixLength = ({ destination }: Pick<OwnRoute, 'destination'>): number =>
  Number(destination.split('/')[1])

export function normalizeAddress(text: string): string {
  const address = parseIp(text)
  return address === undefined ? text : formatIp(address)
}

/** Whether a subnet contains an address. */
export function isInside(subnet: string, text: string): boolean {
  const [range, address] = [parseIpSubnet(subnet), parseIp(text)]
  return range !== undefined && address !== undefined && isInSubnet(range, address)
}

/**
 * Decides which local container gets each added address. None gets the address of a task, a service or the gateway.
 * Otherwise the last to add it wins, because a keepalived that has crashed leaves its address behind.
 */
export function findHolders(
  { network, endpoints, services }: NetworkTable,
  local: readonly LocalEndpoint[],
  setups: ContainerSetups,
): ReadonlyMap<string, LocalEndpoint> {
  const claims = local.flatMap((endpoint) =>
    [...(setups.get(endpoint.id)?.addresses ?? [])].map(([address, order]) => ({ address, order, endpoint })),
  )
  if (claims.length === 0) return new Map()
  const taken = new Set(
    [
      ...network.subnets.flatMap(({ subnet, gateway }) => [gateway, ...listEnds(subnet)]),
      ...[...endpoints.values(), ...local].flatMap(({ addresses }) => addresses),
      ...[...services.values()].flatMap(({ virtualIps }) => virtualIps),
    ].map(normalizeAddress),
  )
  const valid = claims.filter(({ address }) => !taken.has(address)).sort((a, b) => a.order - b.order)
  return new Map(valid.map(({ address, endpoint }) => [address, endpoint]))
}

function listEnds(text: string): readonly string[] {
  const subnet = parseIpSubnet(text)
  if (subnet === undefined) return []
  return [subnet.base, getLastValue(subnet)].map((value) => formatIp({ family: subnet.family, value }))
}

/** Appends to each endpoint's addresses those that it holds in the network's subnets. */
export function withAddedAddresses(
  { subnets }: DataPathNetwork,
  local: readonly LocalEndpoint[],
  holders: ReadonlyMap<string, LocalEndpoint>,
): readonly LocalEndpoint[] {
  const inside = [...holders].filter(([address]) => subnets.some(({ subnet }) => isInside(subnet, address)))
  return local.map((endpoint) => {
    const added = inside.flatMap(([address, holder]) => (holder === endpoint ? address : []))
    return added.length === 0 ? endpoint : { ...endpoint, addresses: [...endpoint.addresses, ...added] }
  })
}

/** Like `withAddedAddresses`, for the endpoints of several networks. */
export function includeAddedAddresses(
  endpoints: readonly LocalEndpoint[],
  tables: NetworkTables | undefined,
  setups: ContainerSetups,
): readonly LocalEndpoint[] {
  if (setups.size === 0) return endpoints
  return [...groupBy(endpoints, ({ networkId }) => networkId)].flatMap(([id, local]) => {
    const table = tables?.networks.get(id)
    return table ? withAddedAddresses(table.network, local, findHolders(table, local, setups)) : local
  })
}
