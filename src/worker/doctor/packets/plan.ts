// Chooses the probes between nodes and to services. Pure.
import { groupBy } from '../../../env/group-by.js'
import {
  tunnelPort,
  type DataPathNode,
  type DataPathService,
  type NetworkTable,
  type NetworkTables,
} from '../../../model/networks/data-path.js'
import { hasTunnels, sendsEncrypted } from '../../../model/networks/encryption.js'
import { proxyNetwork } from '../../../model/services/sites.js'
import { isIpv6, nodeAddress, probePort, tunnelAddress } from '../../dataplane/addresses.js'
import type { LocalEndpoint } from '../../dataplane/local-endpoint.js'
import { ingressTable } from '../../dataplane/plan/mesh.js'
import type { PathProbe } from './probe.js'

export interface ProbeTopology {
  readonly tables: NetworkTables
  readonly endpoints: readonly Pick<LocalEndpoint, 'networkId' | 'sandbox'>[]
  /** The path of the namespace through which all containers leave. Absent if the node has none. */
  readonly gatewayNamespace?: string | undefined
}

/** How many containers, virtual IPs or ports to try. */
const sampleSize = 3

/**
 * Returns a probe of full size for each other node, and another for each that shares an encrypted network. In an
 * encrypted swarm, each node also gets a ping through the tunnel, even if it shares no network with this one.
 * @param limit how many nodes to try. They follow this one by index, so each node is tried by as many others.
 */
export function buildNodeProbes(topology: ProbeTopology, limit = Infinity): readonly PathProbe[] {
  const { tables, gatewayNamespace } = topology
  const own = tables.nodes.get(tables.nodeId)?.index ?? 0
  const distance = ({ index }: DataPathNode) => (index - own) & 0xffff
  const peers = [...tables.nodes.values()]
    .filter(({ id, simulated }) => id !== tables.nodeId && simulated !== true)
    .sort((a, b) => distance(a) - distance(b))
    .slice(0, limit)
  const hasMesh = gatewayNamespace !== undefined && ingressTable(tables) !== undefined
  const meshPeerIds = hasTunnels(tables.encryption) ? listMeshPeerIds(tables) : undefined
  const describePath = (isNetworkEncrypted: boolean) => {
    const isEncrypted = isNetworkEncrypted || sendsEncrypted(tables.encryption)
    return { udpPort: isEncrypted ? tunnelPort : tables.port, isEncrypted }
  }
  const shared = sharedNetworks(topology).map(({ network, endpoints, namespace }) => ({
    network,
    namespace,
    byNode: groupBy(serving(endpoints), ({ nodeId }) => nodeId),
  }))
  return peers.flatMap(({ id, index, addr }) => {
    const inNetwork = (isEncrypted: boolean): readonly PathProbe[] => {
      const common = shared.find(({ network, byNode }) => network.encrypted === isEncrypted && byNode.has(id))
      const addresses = common?.byNode.get(id)?.flatMap((endpoint) => endpoint.addresses) ?? []
      const details = { nodeId: id, ...describePath(isEncrypted) }
      return buildNodeProbe(
        `${addr} in network ${common?.network.name}`,
        common?.namespace,
        addresses,
        details,
      )
    }
    const probes: PathProbe[] = []
    if (hasTunnels(tables.encryption)) {
      const details = { nodeId: id, ...describePath(true) }
      probes.push(...buildNodeProbe(`${addr} through WireGuard`, undefined, [tunnelAddress(index)], details))
    }
    if (!hasMesh) probes.push(...inNetwork(false))
    else if (meshPeerIds?.has(id) !== false)
      probes.push(
        ...buildNodeProbe(addr, gatewayNamespace, [nodeAddress(index)], {
          nodeId: id,
          ...describePath(false),
        }),
      )
    return [...probes, ...inNetwork(true)]
  })
}

/** Lists the nodes with which this one exchanges traffic of the routing mesh. See `buildMesh`. */
function listMeshPeerIds(tables: NetworkTables): ReadonlySet<string> {
  const ids = new Set<string>()
  for (const { network, endpoints } of tables.networks.values()) {
    for (const { nodeId } of endpoints.values()) {
      if (network.ingress && nodeId === tables.nodeId) return new Set(tables.nodes.keys())
      ids.add(nodeId)
    }
  }
  return ids
}

/** Returns a probe that pings some of a node's addresses with full size, or none if it has no IPv4 address. */
export function buildNodeProbe(
  target: string,
  namespace: string | undefined,
  addresses: readonly string[],
  details: Pick<PathProbe, 'nodeId' | 'udpPort' | 'isEncrypted'>,
): readonly PathProbe[] {
  const [first, ...others] = addresses
    .filter((address) => !isIpv6(address))
    .slice(0, sampleSize)
    .map((address) => ({ namespace, protocol: 'icmp', address, bytes: 'full' }) as const)
  return first === undefined ? [] : [{ goal: 'node', target, packets: [first, ...others], ...details }]
}

/** Returns probes of some virtual IPs. They use a port on which no one listens, so a container refuses them. */
export function buildVirtualIpProbes(topology: ProbeTopology): readonly PathProbe[] {
  const probes = sharedNetworks(topology).flatMap(({ namespace, ...table }) =>
    runningServices(table).flatMap(({ names: [name], virtualIps: [address] }): PathProbe | [] => {
      if (address === undefined || isIpv6(address)) return []
      const packet = { namespace, protocol: 'tcp', address, port: probePort } as const
      return { goal: 'virtual IP', target: `${name} at ${address}`, packets: [packet] }
    }),
  )
  return probes.slice(0, sampleSize)
}

/** Returns probes that connect to some published ports at an IPv4 address of the host. */
export function buildPortProbes(
  { tables, gatewayNamespace: namespace }: ProbeTopology,
  address: string,
): PathProbe[] {
  const ingress = ingressTable(tables)
  if (ingress === undefined || namespace === undefined) return []
  // While releases differ, a port may have no task, or be closed at this address.
  const differing = [...ingress.endpoints.values()].filter(
    (endpoint) => endpoint.ports ?? endpoint.publishOptions,
  )
  const mixed = new Set(differing.map(({ serviceId }) => serviceId))
  return runningServices(ingress)
    .filter(({ id }) => !mixed.has(id))
    .filter(({ options }) => options.publishAddr.length === 0 && options.ingress !== 'local')
    .flatMap(({ ports }) => ports.filter(({ Protocol = 'tcp' }) => Protocol === 'tcp'))
    .slice(0, sampleSize)
    .map(({ PublishedPort: port = 0 }) => ({
      goal: 'published port',
      target: `${address}:${port}`,
      packets: [{ namespace, protocol: 'tcp', address, port }],
    }))
}

const serving = (endpoints: NetworkTable['endpoints']) =>
  [...endpoints.values()].filter((endpoint) => endpoint.serving)

function runningServices({ endpoints, services }: NetworkTable): readonly DataPathService[] {
  const ids = new Set(serving(endpoints).map(({ serviceId }) => serviceId))
  return [...services.values()].filter(({ id }) => ids.has(id))
}

/** Returns the networks that have a container on this node, each with the namespace of one. The proxy network would drop probes. */
function sharedNetworks({ tables, endpoints }: ProbeTopology) {
  return [...tables.networks.values()].flatMap((table) => {
    const namespace = endpoints.find(({ networkId }) => networkId === table.network.id)?.sandbox
    return namespace === undefined || table.network.id === proxyNetwork.id ? [] : { ...table, namespace }
  })
}
