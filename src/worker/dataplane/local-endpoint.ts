/**
 * A local container's interface in one network. It is a veth pair with one end in the container, and the other in the
 * network's namespace.
 */
export interface LocalEndpoint {
  /** An ID that is unique on the node: the engine's endpoint ID, or `<task>.<network>`. */
  readonly id: string
  /** The ID of the swarm network, or `gateway` for the gateway endpoint, which leads to the host. */
  readonly networkId: string
  /** The container's network namespace. All endpoints of a container share it. */
  readonly sandbox: string
  /** The container's task. Absent until the task is known. */
  readonly taskId?: string
  /** The name of the veth end that stays outside the container. */
  readonly device: string
  readonly mac: string
  /** IP addresses without prefix length, IPv4 first. */
  readonly addresses: readonly string[]
  /** Values of `--link name:alias`. In this container only, the alias resolves like the name. */
  readonly links?: readonly string[]
  /** Set if one of the container's overlay networks is to have its default route, or if it must have none. */
  readonly isRouted?: true
  /**
   * Set if this overlay network has the container's default route. The host then knows the container by these addresses
   * of `docker_gwbridge`, IPv4 first.
   */
  readonly gatewayAddresses?: readonly string[]
  /** Set if the host may connect to the container's overlay address. */
  readonly isHostReachable?: true
  /** Set if the container and its host see each other at their addresses in this network, as under Compose. */
  readonly fromCompose?: true
  /** Set if a default route here is to name the host's address in `docker_gwbridge`, as in Docker's swarm. */
  readonly routesViaHost?: true
  /** Host ports that are published only for this container (mode `host`). Only an endpoint that `leadsToHost` has them. */
  readonly hostPorts?: readonly PortMapping[]
  /** Upstream DNS servers that the user configured for this container. If absent, the host's servers are used. */
  readonly dnsServers?: readonly string[]
  /**
   * Set if the container publishes a port through the routing mesh. It then needs a link to the host (the gateway
   * endpoint), even if all its networks are internal.
   */
  readonly isPublished?: true
  /** Set if another network, such as a macvlan, has a published task's default route. */
  readonly isSecondary?: true
  /** Set if the engine runs its own DNS resolver in the sandbox. */
  readonly hasEngineResolver?: true
}

export interface PortMapping {
  readonly protocol: 'tcp' | 'udp' | 'sctp'
  readonly hostPort: number
  readonly containerPort: number
  /** The host address to bind. Absent means all addresses; `0.0.0.0` or `::` means all of one family. */
  readonly hostAddr?: string
}

/** The `networkId` of the gateway network (`docker_gwbridge`), which connects containers to the host. */
export const gatewayNetworkId = 'gateway'

/** Whether the container's packets for the host and the outside take this interface. */
export const leadsToHost = ({ networkId, gatewayAddresses }: LocalEndpoint): boolean =>
  networkId === gatewayNetworkId || gatewayAddresses !== undefined

/** Whether the host may be in the endpoint's network, even if another one has the container's default route. */
export const admitsHost = ({ isHostReachable, fromCompose }: LocalEndpoint): boolean =>
  isHostReachable === true || fromCompose === true

/** Returns the addresses of `docker_gwbridge` that belong to an endpoint. */
export const listGatewayAddresses = (endpoint: LocalEndpoint): readonly string[] =>
  endpoint.networkId === gatewayNetworkId ? endpoint.addresses : (endpoint.gatewayAddresses ?? [])
