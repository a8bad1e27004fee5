// Reports what works under Compose, but cannot on this node.
import { maxClientRoutes, maxRouterClients } from '../../../model/networks/data-path.js'
import type { NodeCondition } from '../../../model/nodes/node-condition.js'
import { formatPort } from '../../../model/networks/host-ports.js'
import { isIpv6 } from '../addresses.js'
import type { LocalEndpoint } from '../local-endpoint.js'
import { maxOwnEntries, type ContainerSetups } from './container-setup.js'
import { findCollision, type HostRoute } from './host-access.js'
import { listPortsToReserve, type MeshInput } from './mesh.js'
import { listRouterClients } from './routers.js'

/** Describes the networks and the published ports that lack the host's address in their subnet. */
export function describeHostAccess(
  input: MeshInput,
  hostRoutes: readonly HostRoute[],
): readonly NodeCondition[] {
  const { endpoints, networks, tables, gateway, hostAccess = [], hostAddresses = [] } = input
  const nodeAddresses = [...(tables?.nodes.values() ?? [])].map(({ addr }) => addr)
  const chosen = new Set(
    endpoints.flatMap(({ networkId, isHostReachable }) => (isHostReachable ? networkId : [])),
  )
  const conditions: NodeCondition[] = []
  for (const { id, name: network, subnets } of networks.values()) {
    if (!chosen.has(id)) continue
    for (const { subnet, gateway: address } of subnets) {
      if (hostAccess.some((access) => access.gateway === address)) continue
      const collision = isIpv6(subnet)
        ? undefined
        : findCollision(subnet, { hostRoutes, nodeAddresses, gateway })
      if (collision !== undefined) {
        const text = `The host is not in the network ${network}, because ${subnet} overlaps with ${collision}. Choose another subnet.`
        conditions.push({ network, text, isFault: false })
      }
      if (hostAddresses.includes(address)) continue
      for (const port of listPortsToReserve(input).filter(({ at }) => at.includes(address))) {
        const text = `Port ${formatPort(port)} is not published at ${address}, because the host cannot have this address of the network ${network}. Publish it at another one.`
        conditions.push({ network, text, isFault: true })
      }
    }
  }
  return conditions
}

/** Describes the containers whose own addresses and routes have no effect. */
export function describeSetups(
  { tables, networks }: Pick<MeshInput, 'tables' | 'networks'>,
  endpoints: readonly LocalEndpoint[],
  setups: ContainerSetups,
): readonly NodeCondition[] {
  const { leftOut } = listRouterClients(endpoints, tables, setups)
  const conditions: NodeCondition[] = []
  for (const { id, networkId, addresses } of endpoints) {
    const setup = setups.get(id)
    const network = networks.get(networkId)?.name
    if (setup === undefined || network === undefined) continue
    const container = `The container at ${addresses[0]} in the network ${network}`
    if (setup.isTooLarge) {
      const text = `${container} has more than ${maxOwnEntries} addresses and routes, so its peers know none of them. Give it fewer.`
      conditions.push({ network, text, isFault: false })
    }
    if (leftOut.some((client) => client.networkId === networkId && client.address === addresses[0])) {
      const text = `${container} cannot use its router on another node. That works for ${maxRouterClients} containers of a node, with ${maxClientRoutes} routes each. Give both services a constraint for the same node.`
      conditions.push({ network, text, isFault: true })
    }
  }
  return conditions
}
