import type { PortConfig } from './spec/index.js'

/**
 * Messages between nodes and managers about the traffic between containers.
 *
 * Managers push one table per network to the nodes that have containers in it, and the table of the ingress
 * network to every node that can carry traffic. Addresses are plain (`10.0.1.5`, `fd00::5`), without a prefix.
 */

/** How a node takes part in the data path. The node says so itself. */
export interface DataPathDescription {
  /** Address to which other nodes send its VXLAN packets. Empty: the one that managers see. */
  readonly addr: string
  /**
   * Other addresses that the host opens connections from, of both families. An entry node must know a client that is
   * itself a node: else a container on that node would answer it directly.
   */
  readonly otherAddrs?: readonly string[]
  /** Why the node cannot carry overlay networks. Absent: it can. */
  readonly problem?: string
  /** WireGuard keys of its two tunnel devices, base64. Absent: the node cannot carry encrypted networks. */
  readonly publicKeys?: readonly string[]
  /** The containers are simulated: real nodes send them nothing. */
  readonly simulated?: true
  /** Warnings for operators, one sentence each, such as a published port that another program uses. */
  readonly warnings?: readonly string[]
}

/** Whether a node can carry overlay networks at all. */
export function isOnDataPath({ dataPath }: { readonly dataPath?: DataPathDescription }): boolean {
  return dataPath !== undefined && (dataPath.simulated === true || dataPath.problem === undefined)
}

/** A node that can carry traffic. */
export interface DataPathNode {
  readonly id: string
  /** 1 to 65535, unique in the cluster. Addresses, packet marks and conntrack zones are derived from it. */
  readonly index: number
  readonly addr: string
  readonly otherAddrs?: readonly string[]
  readonly publicKeys?: readonly string[]
  readonly simulated?: true
}

export interface DataPathNetwork {
  readonly id: string
  readonly name: string
  readonly vxlanId: number
  /** IPv4 first. */
  readonly subnets: readonly { readonly subnet: string; readonly gateway: string }[]
  /** The network of the routing mesh: its addresses exist on no interface. */
  readonly ingress: boolean
  readonly internal: boolean
  readonly encrypted: boolean
  /** Absent: as large as the path between the nodes allows. */
  readonly mtu?: number
}

/** A container in a network. */
export interface DataPathEndpoint {
  /** Task ID. */
  readonly id: string
  readonly nodeId: string
  readonly serviceId?: string
  readonly addresses: readonly string[]
  /** Names that resolve to this container alone: its name, short ID, hostname and own aliases. */
  readonly names: readonly string[]
  /** Takes new connections. A container that starts, is unhealthy or drains does not, but keeps its routes. */
  readonly serving: boolean
  /** Only for a container that is on its way to serving. `started`: it runs and is healthy, but does not listen yet. */
  readonly phase?: 'starting' | 'started'
}

export interface DataPathService {
  readonly id: string
  /** Its name and its aliases in this network. */
  readonly names: readonly string[]
  /** Empty with endpoint mode `dnsrr`: names resolve to the containers then. */
  readonly virtualIps: readonly string[]
  /** In the ingress network: the ports that all nodes publish, with their numbers. Else empty. */
  readonly ports: readonly PortConfig[]
  readonly options: ServiceNetworkOptions
}

/** From the service's labels `skep.lb`, `skep.lb.idle`, `skep.ingress`, `skep.publish-addr`. */
export interface ServiceNetworkOptions {
  readonly balancing: 'roundrobin' | 'sourcehash'
  /** How long a silent connection is remembered. Absent: as long as the host remembers others. */
  readonly idleMs?: number
  /** `preserve` keeps the client's address, `snat` hides it, `local` uses containers of the entry node only. */
  readonly ingress: 'preserve' | 'snat' | 'local'
  /** Addresses, subnets or interfaces at which ports are published; see `placesOfPorts`. Empty: all. */
  readonly publishAddr: readonly string[]
}

export interface NetworkTable {
  readonly network: DataPathNetwork
  /** By ID. */
  readonly endpoints: ReadonlyMap<string, DataPathEndpoint>
  /** By ID. */
  readonly services: ReadonlyMap<string, DataPathService>
}

/** All that a node needs to know of the traffic it takes part in. */
export interface NetworkTables {
  /** This node's ID. */
  readonly nodeId: string
  /** UDP port of the data path, the same on all nodes. */
  readonly port: number
  /** By ID, this node included. */
  readonly nodes: ReadonlyMap<string, DataPathNode>
  /** By network ID. */
  readonly networks: ReadonlyMap<string, NetworkTable>
}
