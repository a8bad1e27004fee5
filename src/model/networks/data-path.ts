import type { EncryptionPhase, EncryptionProgress } from './encryption.js'
import type { MovePhase } from './tunnel-port.js'
import type { Route } from '../labels/http.js'
import type { PortConfig } from '../spec/index.js'

/**
 * The overlay networking data that nodes and managers exchange. As in Docker, the "data path" carries the containers'
 * traffic between nodes.
 *
 * A release is one version of a service's spec. During an update, tasks of several releases run side by side. The proxy
 * network connects the swarm's reverse proxy to sites, which are the services with the label `skep.http`.
 *
 * A `NetworkTable` lists the containers and services in one network. Managers send it to the nodes that have containers
 * in that network. The ingress network's table goes to every node that supports overlay networks. Addresses have no
 * prefix length: `10.0.1.5`, `fd00::5`.
 */

/** A node's own report of its overlay networking: its addresses, keys and problems. */
export interface DataPathDescription {
  /** The address to which other nodes send VXLAN packets. If empty, they use the address that managers see. */
  readonly addr: string
  /** Set behind NAT: the address on the host's own interface. Other nodes see a different one. */
  readonly localAddr?: string
  /**
   * The `HOST:PORT` at which other managers would have to reach this node. Only with `localAddr`, or while the node does
   * not know yet whether it is behind NAT.
   */
  readonly advertiseAddr?: string
  /** Set if the node's routing mesh carries IPv6. It needs IPv6 in `docker_gwbridge`, and an MTU of 1280. */
  readonly ipv6?: true
  /**
   * The host's IPv4 address in `docker_gwbridge`. It is the source address that a container sees if its client is on
   * this host, or came over IPv6 and was forwarded over IPv4.
   */
  readonly gateway?: string
  /** The host's own addresses, including `gateway`. A container's outgoing connections get one as their source. */
  readonly hostAddresses?: readonly string[]
  /** The IPv4 subnets to which the host has a route, widest first. New networks avoid them. */
  readonly routedSubnets?: readonly string[]
  /** The containers that route through a task on another node. That node needs their routes. */
  readonly routerClients?: readonly RouterClient[]
  /** Why the node cannot carry overlay networks. Absent if it can. */
  readonly problem?: string
  /**
   * Set for two kinds of `problem`: skepd does not run as root, or the engine is slow and has not yet tried Skep's
   * network driver.
   */
  readonly cause?: 'not-root' | 'untried'
  /** The node's public WireGuard key, in base64. Absent if the node has no WireGuard. */
  readonly publicKey?: string
  /** Absent unless the swarm is switching its encryption on or off, or moving its tunnel. */
  readonly encryption?: EncryptionProgress
  /** Set if the node's containers are simulated. Real nodes send them no traffic. */
  readonly simulated?: true
  /** Warnings for operators, one sentence each, such as a published port that another process uses. */
  readonly warnings?: readonly string[]
  /** The parts of the node's data plane that are broken now. Absent if there are none. */
  readonly faults?: readonly DataPathFault[]
}

/** A container that uses a task of its network as a router. */
export interface RouterClient {
  readonly networkId: string
  /** The container's IPv4 address. */
  readonly address: string
  /** Longest prefix first. `router` is a task's address. A route without one is an exception from those that follow. */
  readonly routes: readonly { readonly destination: string; readonly router?: string }[]
}

/** Limits for `routerClients`, because the managers store them and send them to all nodes. */
export const maxRouterClients = 64
export const maxClientRoutes = 16

/** How often a node looks for faults. It reports a fault until its next search. */
export const faultSearchMs = 30_000

export interface DataPathFault {
  readonly text: string
  /** The node that cannot be reached. Absent if the fault concerns no other node. */
  readonly peerId?: string
}

/** Whether the node is able to take part in overlay networks. */
export function isOnDataPath({ dataPath }: { readonly dataPath?: DataPathDescription }): boolean {
  return dataPath !== undefined && (dataPath.simulated === true || dataPath.problem === undefined)
}

/** Whether the node still has the WireGuard key that `skep keys rotate` has told it to replace. */
export function hasRetiredKey(node: {
  readonly dataPath?: DataPathDescription
  readonly retiredPublicKey?: string
}): boolean {
  return node.retiredPublicKey !== undefined && node.retiredPublicKey === node.dataPath?.publicKey
}

/** A node that can carry overlay traffic. */
export interface DataPathNode {
  readonly id: string
  /** 1 to 65535, unique in the cluster. Addresses, packet marks and conntrack zones are derived from it. */
  readonly index: number
  readonly addr: string
  /** See `DataPathDescription`. */
  readonly localAddr?: string
  readonly ipv6?: true
  readonly publicKey?: string
  readonly routerClients?: readonly RouterClient[]
  /** Set if the node must replace `publicKey`. */
  readonly isKeyRetired?: true
  readonly simulated?: true
}

export interface DataPathNetwork {
  readonly id: string
  readonly name: string
  readonly vxlanId: number
  /** IPv4 subnets come first. */
  readonly subnets: readonly { readonly subnet: string; readonly gateway: string }[]
  /** True for the ingress network (routing mesh). Addresses in its subnet are never configured on an interface. */
  readonly ingress: boolean
  readonly internal: boolean
  /** True for `--opt encrypted`. The swarm can also encrypt all networks: see `NetworkTables.encryption`. */
  readonly encrypted: boolean
  /** If absent, the MTU is as large as the path between the nodes allows. */
  readonly mtu?: number
}

/** A container in a network. */
export interface DataPathEndpoint {
  /** The ID of the container's task. */
  readonly id: string
  readonly nodeId: string
  readonly serviceId?: string
  readonly addresses: readonly string[]
  /** Names that resolve to this container alone: its name, short ID, hostname and own aliases. */
  readonly names: readonly string[]
  /**
   * Whether the container should get new connections. False while it is starting, unhealthy or draining, although it
   * can still be reached at its own address.
   */
  readonly serving: boolean
  /**
   * The startup progress of a container that is not `serving` yet. `started` means that it is running and healthy, but
   * frozen, or not yet listening for connections. Absent once it is `serving`.
   */
  readonly phase?: 'starting' | 'started'
  /**
   * Set if the task must stop, and its node is down or its engine has stopped. That node may never report the task's
   * end. Also set for an active task once a passive one has taken over.
   */
  readonly isGivenUp?: true
  /**
   * The published ports of the task's release, if they differ from the service's current ones. Only in the ingress
   * network.
   */
  readonly ports?: readonly PortConfig[]
  /** How the task's release publishes its ports, if that differs from its service. Only in the ingress network. */
  readonly publishOptions?: PublishOptions
  /** The aliases of its service that the task's release lacks. Absent if there are none. */
  readonly missingAliases?: readonly string[]
  /** The task's label `skep.http`. Only in the proxy network. */
  readonly routes?: readonly Route[]
  /**
   * The protection that the task's labels demand, as IDs of access rules. Only in the proxy network, and absent if
   * there is none.
   */
  readonly accessRules?: readonly string[]
  /**
   * Set while a site's task is about to replace one that has served. If no other task serves, the proxies hold requests
   * and retry this task until it accepts them. Only in the proxy network.
   */
  readonly isAwaited?: true
  /** When the task was created, in cluster time. Only in the proxy network. */
  readonly createdMs?: number
  /**
   * For a task of the proxy: since when its node has been disconnected or down, in cluster time. Only in the proxy
   * network.
   */
  readonly staleSinceMs?: number
  /** Set for a task with the label `skep.http.proxy`. */
  readonly isProxy?: true
}

export interface DataPathService {
  readonly id: string
  /** The service's name and its aliases in this network. */
  readonly names: readonly string[]
  /**
   * The service's stack. If a DNS name is ambiguous, the service's tasks prefer the match in that stack. Absent in the
   * ingress network.
   */
  readonly stack?: string
  /**
   * The number of forced updates. When it grows, nodes try again to claim a port that a host process was using. Only in
   * the ingress network, and absent if 0.
   */
  readonly forcedUpdates?: number
  /** Set if the service stands for one container of Compose. Inside its tasks, `names` resolve to the task itself. */
  readonly isOneContainer?: true
  /** Empty in endpoint mode `dnsrr`, where names resolve directly to the containers. */
  readonly virtualIps: readonly string[]
  /** The ports that all nodes publish for the service. Empty except in the ingress network. */
  readonly ports: readonly PortConfig[]
  readonly options: ServiceNetworkOptions
}

/** The settings from the service labels `skep.lb`, `skep.lb.idle`, `skep.ingress` and `skep.publish-addr`. */
export interface ServiceNetworkOptions {
  readonly balancing: 'roundrobin' | 'sourcehash'
  /** The connection tracking timeout for idle connections. If absent, the host's default applies. */
  readonly idleMs?: number
  /**
   * How the routing mesh forwards connections: `preserve` keeps the client's source address, `snat` replaces it, and
   * `local` forwards only to containers on the node that received the connection.
   */
  readonly ingress: 'preserve' | 'snat' | 'local'
  /** The addresses, subnets or interfaces on which ports are published (see `publishAddrsOfPorts`). Empty means all. */
  readonly publishAddr: readonly string[]
}

/** The settings that decide which clients reach a published port. They can change while a task runs. */
export type PublishOptions = Pick<ServiceNetworkOptions, 'ingress' | 'publishAddr'>

export interface NetworkTable {
  readonly network: DataPathNetwork
  /** Keyed by ID. */
  readonly endpoints: ReadonlyMap<string, DataPathEndpoint>
  /** Keyed by ID. */
  readonly services: ReadonlyMap<string, DataPathService>
}

/** The swarm's settings for the WireGuard tunnel. */
export type TunnelSettings = Pick<NetworkTables, 'encryption' | 'tunnelPort' | 'tunnelMove'>

export const pickTunnelSettings = ({
  encryption,
  tunnelPort,
  tunnelMove,
}: { readonly [Key in keyof TunnelSettings]: TunnelSettings[Key] | undefined }): TunnelSettings => ({
  ...(encryption !== undefined && { encryption }),
  ...(tunnelPort !== undefined && { tunnelPort }),
  ...(tunnelMove !== undefined && { tunnelMove }),
})

export const haveSameTunnel = (a: TunnelSettings, b: TunnelSettings): boolean =>
  a.encryption === b.encryption && a.tunnelPort === b.tunnelPort && a.tunnelMove === b.tunnelMove

/** Everything that a node needs to set up its overlay networks. */
export interface NetworkTables {
  /** This node's ID. */
  readonly nodeId: string
  /** UDP port of the data path, the same on all nodes. */
  readonly port: number
  /** Absent means `off`. */
  readonly encryption?: EncryptionPhase
  /** The UDP port of every node's WireGuard device. Read it with `getTunnelPort`. */
  readonly tunnelPort?: number
  /** Present while the tunnel moves to its other port. */
  readonly tunnelMove?: MovePhase
  /** Keyed by node ID. Includes this node. */
  readonly nodes: ReadonlyMap<string, DataPathNode>
  /** Keyed by network ID. */
  readonly networks: ReadonlyMap<string, NetworkTable>
}
