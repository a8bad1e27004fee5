/**
 * A container of this node in one network, as the kernel has it: one end of a veth pair is in the container, the other
 * one in the network's namespace or, for the gateway leg, in the host's.
 */
export interface LocalEndpoint {
  /** Unique on the node: the engine's endpoint ID, or `<task>.<network>`. */
  readonly id: string
  /** ID of the swarm's network; `gateway` for the leg that leads to the host. */
  readonly networkId: string
  /** The container's network namespace. All endpoints of a container share it. */
  readonly sandbox: string
  /** Absent until it is known. */
  readonly taskId?: string
  /** The end of the pair that stays outside of the container. */
  readonly device: string
  readonly mac: string
  /** Without a prefix, IPv4 first. */
  readonly addresses: readonly string[]
  /** From `--link name:alias`. In this container alone, the alias resolves like the name. */
  readonly links?: readonly string[]
  /** Ports of the host that lead to this container alone (mode `host`). Legs only. */
  readonly hostPorts?: readonly PortMapping[]
  /** Addresses of the DNS servers that the user wants for names outside the swarm. Absent: the host's. */
  readonly dnsServers?: readonly string[]
  /** The routing mesh leads to the container, so it needs a gateway endpoint even in an internal network. */
  readonly isPublished?: true
  /** The engine runs its own resolver in the sandbox. */
  readonly hasEngineResolver?: true
}

export interface PortMapping {
  readonly protocol: 'tcp' | 'udp' | 'sctp'
  readonly hostPort: number
  readonly containerPort: number
  /** Absent: on all addresses of the host. `0.0.0.0` or `::`: on all of one family. */
  readonly hostAddr?: string
}

export const gatewayNetworkId = 'gateway'
