import {
  hostPrefix,
  isIpv6,
  nodeAddress,
  nodeAddress6,
  nodeMac,
  nodeSubnet,
  nodeSubnet6,
} from '../addresses.js'
import type {
  DataPathEndpoint,
  DataPathNetwork,
  DataPathNode,
  NetworkTable,
  NetworkTables,
} from '../../../model/networks/data-path.js'
import { joinNodeIds } from './host-tables.js'
import type { GatewayEndpoint } from './gateway-endpoints.js'
import { listMeshAddresses } from './published.js'
import { memoize } from '../../../env/memoize.js'
import { chooseDestination, chooseSource, computeMtu, usesTunnel, type Underlay } from './underlay.js'
import type { DesiredEntries, DesiredLink, DesiredRoute } from './desired.js'

/** The VXLAN device between the hosts, which carries connections to published ports. */
export const meshDevice = 'skmesh'

/** This node's view of the routing mesh: the tasks with published ports, and the nodes that they run on. */
export interface Mesh {
  readonly self: DataPathNode
  /** The ingress network. */
  readonly network: DataPathNetwork
  readonly link: Extract<DesiredLink, { kind: 'vxlan' }>
  /** The nodes that this node exchanges routing mesh traffic with. Simulated nodes are left out. */
  readonly peers: readonly MeshPeer[]
  readonly tasks: readonly MeshTask[]
}

export interface MeshPeer {
  readonly index: number
  /** The address to which VXLAN packets for this peer are sent. */
  readonly destination: string
}

export interface MeshTask {
  readonly id: string
  /** The task's addresses in the routing mesh, IPv4 first. */
  readonly addresses: readonly string[]
  readonly node: DataPathNode
  /** The container's gateway endpoint. Absent if the container is on another node. */
  readonly gatewayEndpoint?: GatewayEndpoint
  /** The service's timeout for idle connections, if it sets one. */
  readonly idleMs?: number
}

export const isLocalTask = (task: MeshTask): boolean => task.gatewayEndpoint !== undefined

/** Returns this node's view of the routing mesh. Undefined if the ingress network or this node is not known yet. */
export function buildMesh(
  tables: NetworkTables,
  ingress: NetworkTable | undefined,
  gatewayEndpoints: readonly GatewayEndpoint[],
  underlay: Underlay,
  ipv6: boolean,
): Mesh | undefined {
  const self = tables.nodes.get(tables.nodeId)
  if (self === undefined || ingress === undefined) return undefined
  const { network } = ingress
  const local = chooseSource(network, self, underlay)
  const tasks = listMeshTasks(tables, ingress, gatewayEndpoints, ipv6)
  // If a task on this node publishes a port, every node must be a peer, because clients can connect through any node.
  // A task counts even before it has a container, because other nodes already send probes to this node then.
  const hasLocalTask = [...ingress.endpoints.values()].some(({ nodeId }) => nodeId === self.id)
  return {
    self,
    network,
    link: {
      kind: 'vxlan',
      name: meshDevice,
      vxlanId: network.vxlanId,
      port: tables.port,
      local,
      mac: nodeMac(self.index),
      mtu: computeMtu(network, underlay),
    },
    peers: listPeers(
      tables.nodes,
      self,
      usesTunnel(network, underlay),
      isIpv6(local),
      hasLocalTask ? undefined : joinNodeIds(...tables.networks.values()),
    ),
    tasks,
  }
}

/**
 * Returns this node's peers in the routing mesh.
 * @param peerIds space-separated IDs of the nodes to include, or undefined for all nodes.
 */
const listPeers = memoize(
  (
    nodes: NetworkTables['nodes'],
    self: DataPathNode,
    isInTunnel: boolean,
    isOverIpv6: boolean,
    peerIds: string | undefined,
  ): readonly MeshPeer[] => {
    const ids = new Set(peerIds?.split(' ') ?? nodes.keys())
    return (
      [...nodes.values()]
        .filter(({ id, simulated }) => id !== self.id && simulated !== true && ids.has(id))
        .map((node) => ({ index: node.index, destination: chooseDestination(node, isInTunnel) }))
        // A VXLAN device can reach only peers in the IP family of its own address.
        .filter(({ destination }) => isIpv6(destination) === isOverIpv6)
    )
  },
)

/**
 * Returns the tasks that publish ports through the routing mesh, except those on simulated nodes. A task on this node
 * is included only once its container has an interface to the host (its gateway endpoint).
 */
function listMeshTasks(
  { nodes, nodeId }: NetworkTables,
  { network, endpoints, services }: NetworkTable,
  gatewayEndpoints: readonly GatewayEndpoint[],
  ipv6: boolean,
): readonly MeshTask[] {
  const byTask = new Map(gatewayEndpoints.map((endpoint) => [endpoint.taskId, endpoint]))
  const tasks: MeshTask[] = []
  for (const endpoint of endpoints.values()) {
    const node = nodes.get(endpoint.nodeId)
    const gatewayEndpoint = endpoint.nodeId === nodeId ? byTask.get(endpoint.id) : undefined
    if (node === undefined || node.simulated === true) continue
    if (endpoint.nodeId === nodeId && gatewayEndpoint === undefined) continue
    const idleMs =
      endpoint.serviceId === undefined ? undefined : services.get(endpoint.serviceId)?.options.idleMs
    const addresses = listMeshAddresses(network, endpoint, ipv6 && node.ipv6 === true)
    tasks.push(buildMeshTask(endpoint, addresses, node, gatewayEndpoint, idleMs))
  }
  return tasks
}

const buildMeshTask = memoize(
  (
    { id }: DataPathEndpoint,
    addresses: readonly string[],
    node: DataPathNode,
    gatewayEndpoint: GatewayEndpoint | undefined,
    idleMs: number | undefined,
  ): MeshTask => ({
    id,
    addresses,
    node,
    ...(gatewayEndpoint !== undefined && { gatewayEndpoint }),
    ...(idleMs !== undefined && { idleMs }),
  }),
)

/**
 * Returns the addresses, routes, neighbour and FDB entries needed to reach other nodes and their tasks over the routing
 * mesh. The result is meant for `DesiredNamespace.groups`.
 */
export function buildMeshEntries(
  { self, peers, tasks }: Mesh,
  ipv6: boolean,
): readonly Partial<DesiredEntries>[] {
  return [
    {
      addresses: listAddresses(self.index, ipv6).map((address) => ({
        device: meshDevice,
        address: hostPrefix(address),
      })),
      routes: [nodeSubnet, ...(ipv6 ? [nodeSubnet6] : [])].map((subnet) => buildRoute(subnet, meshDevice)),
    },
    buildPeerEntries(peers, ipv6),
    ...tasks.filter((task) => !isLocalTask(task)).map((task) => buildTaskEntries(task)),
  ]
}

const listAddresses = (index: number, ipv6: boolean) => [
  nodeAddress(index),
  ...(ipv6 ? [nodeAddress6(index)] : []),
]

const buildPeerEntries = memoize((peers: readonly MeshPeer[], ipv6: boolean) => ({
  neighbours: peers.flatMap(({ index }) =>
    listAddresses(index, ipv6).map((address) => ({ device: meshDevice, address, mac: nodeMac(index) })),
  ),
  forwarding: peers.map(({ index, destination }) => ({
    device: meshDevice,
    mac: nodeMac(index),
    destination,
  })),
}))

const buildTaskEntries = memoize(({ addresses, node: { index } }: MeshTask) => ({
  routes: addresses.map((address) =>
    buildRoute(address, meshDevice, isIpv6(address) ? nodeAddress6(index) : nodeAddress(index)),
  ),
}))

/** Builds a route to `destination`, which is either a single address or a subnet. */
export function buildRoute(destination: string, device: string, via?: string): DesiredRoute {
  return {
    destination: destination.includes('/') ? destination : hostPrefix(destination),
    family: isIpv6(destination) ? 6 : 4,
    device,
    ...(via !== undefined && { via }),
  }
}
