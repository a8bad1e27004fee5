import { hostPrefix, isIpv6, gatewayAddress, gatewayAddress6 } from '../addresses.js'
import type { LocalEndpoint } from '../local-endpoint.js'
import type {
  DataPathNetwork,
  DataPathNode,
  DataPathService,
  NetworkTable,
  NetworkTables,
} from '../../../model/data-path.js'
import { firewallIptables, firewallRules, type PublishedContainer } from './firewall.js'
import { replyRoutes } from './mesh-replies.js'
import { meshRules } from './mesh-filter.js'
import { gatewayEndpointsOf, type GatewayEndpoint } from './gateway-endpoints.js'
import { isLocalTask, meshDevice, meshEntries, meshOf, routeTo } from './mesh-nodes.js'
import { proxyIptables } from './proxy-rules.js'
import { publishedUdp } from './published-rules.js'
import { isPort, protocolOf, publishedPorts, type HeldPorts, type PublishedPort } from './published.js'
import { remember } from './remember.js'
import type { Underlay } from './underlay.js'
import { vxlanReceiverRules, vxlanSenderRules } from './vxlan-senders.js'
import type { ProxiedPort, DesiredEntries, DesiredIptablesRule, DesiredNamespace } from './desired.js'

/** A bridge that keeps the containers' default gateway address on the host, even when no container is connected. */
const gatewayDevice = 'skhost'

export interface MeshInput {
  /** The swarm's nodes and overlay networks, as sent by the managers. Undefined until the first update arrives. */
  readonly tables: NetworkTables | undefined
  /** The overlay networks that are set up on this node, by ID. */
  readonly networks: ReadonlyMap<string, DataPathNetwork>
  /** All local endpoints, both overlay and gateway endpoints. */
  readonly endpoints: readonly LocalEndpoint[]
  /** IDs of the nodes that do not respond on the data path. */
  readonly silent: ReadonlySet<string>
  readonly underlay: Underlay
  readonly ipv6: boolean
  /** Whether the kernel supports per-connection idle timeouts. */
  readonly idleTimeouts: boolean
  /** True if none of the host's networks contains `dockerGateway`, the usual address of `docker_gwbridge`. */
  readonly isDockerGatewayFree?: boolean
}

/** Computes and caches the intermediate results that `portsOf`, `proxyCandidates` and `planMesh` share. */
const basisOf = remember((input: MeshInput) => {
  const { tables, silent, ipv6 } = input
  const gatewayEndpoints = gatewayEndpointsOf(input.endpoints, input.networks, ipv6)
  const ingress = ingressOf(input)
  const nodes = tables?.nodes ?? new Map<string, DataPathNode>()
  const ports = publishedPorts({
    nodeId: tables?.nodeId ?? '',
    nodes,
    silent,
    ingress,
    gatewayEndpoints,
    ipv6,
  })
  return { gatewayEndpoints, ingress, ports, published: publishedContainers(ingress, gatewayEndpoints) }
})

/** Returns the published ports that this node should reserve on the host. Pass the successful ones to `planMesh`. */
export function portsOf(input: MeshInput): readonly PublishedPort[] {
  return basisOf(input).ports
}

/** Returns the local containers that have published ports, including those that do not accept connections yet. */
function publishedContainers(
  ingress: NetworkTable | undefined,
  gatewayEndpoints: readonly GatewayEndpoint[],
): readonly PublishedContainer[] {
  return gatewayEndpoints.flatMap((endpoint) =>
    publishedOf(
      endpoint,
      ingress?.services.get(ingress.endpoints.get(endpoint.taskId ?? '')?.serviceId ?? ''),
    ),
  )
}

const publishedOf = remember(
  (gatewayEndpoint: GatewayEndpoint, service: DataPathService | undefined): PublishedContainer | [] => {
    const ports = [
      ...gatewayEndpoint.hostPorts.map(({ protocol, containerPort: port }) => ({ protocol, port })),
      ...(service?.ports ?? []).map(({ Protocol, TargetPort: port = 0 }) => ({
        protocol: protocolOf(Protocol),
        port,
      })),
    ].filter(({ port }) => isPort(port))
    return ports.length > 0 ? { gatewayEndpoint, ports } : []
  },
)

/** A container, and those of its published TCP and UDP ports that may need the IPv6 proxy. */
export interface ProxyCandidate {
  readonly gatewayEndpoint: GatewayEndpoint
  readonly ports: readonly Pick<ProxiedPort, 'protocol' | 'port'>[]
}

export function proxyCandidates(input: MeshInput): readonly ProxyCandidate[] {
  return basisOf(input).published.flatMap((container) => candidateOf(container))
}

const candidateOf = remember(({ gatewayEndpoint, ports: all }: PublishedContainer): ProxyCandidate | [] => {
  const ports = all.flatMap(({ protocol, port }) => (protocol === 'sctp' ? [] : { protocol, port }))
  return ports.length > 0 && gatewayEndpoint.addresses.some(isIpv6) ? { gatewayEndpoint, ports } : []
})

/** Returns the desired state of the host's namespace: gateway endpoints, published ports, and the routing mesh. */
export function planMesh(
  input: MeshInput,
  held: HeldPorts,
  proxied: readonly ProxiedPort[] = [],
): DesiredNamespace {
  const { tables, ipv6, isDockerGatewayFree = false } = input
  const { gatewayEndpoints, ingress, ports, published } = basisOf(input)
  const mesh =
    tables === undefined ? undefined : meshOf(tables, ingress, gatewayEndpoints, input.underlay, ipv6)
  const serves = mesh?.tasks.some(isLocalTask) === true
  return {
    name: undefined,
    links: [{ kind: 'bridge', name: gatewayDevice }, ...(mesh === undefined ? [] : [mesh.link])],
    sysctls: {
      'net.ipv4.ip_forward': '1',
      ...(ipv6 && { 'net.ipv6.conf.all.forwarding': '1' }),
      ...(mesh !== undefined && deviceSysctls(meshDevice, ipv6)),
    },
    addresses: gatewayAddresses(gatewayDevice, ipv6),
    routes: [],
    neighbours: [],
    forwarding: [],
    rules: [],
    groups: [
      ...gatewayEndpoints.map((endpoint) => endpointEntries(endpoint, ipv6)),
      ...(mesh === undefined ? [] : meshEntries(mesh, ipv6)),
      ...(serves ? [replyRoutes(mesh.peers, ipv6)] : []),
    ],
    targets: [
      ...published.map(({ gatewayEndpoint }) => gatewayEndpoint),
      ...(mesh?.tasks ?? []).filter((task) => !isLocalTask(task)),
    ].flatMap(({ addresses }) => addresses),
    nftables: [
      meshRules({ mesh, ports, held, proxied, isDockerGatewayFree }),
      ...firewallRules(gatewayEndpoints, published, proxied),
      ...(tables === undefined ? [] : vxlanSenderRules(tables, input.underlay)),
      ...(mesh === undefined ? [] : vxlanReceiverRules(meshDevice, mesh.network, mesh.peers)),
    ].join(''),
    udpDestinations: publishedUdp(ports, held),
    proxied,
    iptables: [...iptablesRules(ipv6), ...(ipv6 ? proxyIptables : [])],
  }
}

const gatewayAddresses = (device: string, ipv6: boolean) =>
  [gatewayAddress, ...(ipv6 ? [gatewayAddress6] : [])].map((address) => ({
    device,
    address: hostPrefix(address),
  }))

const endpointEntries = remember(
  ({ device, mac, addresses }: GatewayEndpoint, ipv6: boolean): Partial<DesiredEntries> => ({
    sysctls: deviceSysctls(device, ipv6),
    // Each veth gets the gateway address too: with arp_ignore=1, a device replies to ARP only for its own address.
    addresses: gatewayAddresses(device, ipv6),
    routes: addresses.map((address) => routeTo(address, device)),
    neighbours: addresses.map((address) => ({ device, address, mac })),
  }),
)

/** Returns the ingress network's state. Removes the services' idle timeouts if the kernel does not support them. */
function ingressOf({ tables, idleTimeouts }: MeshInput): NetworkTable | undefined {
  const table = [...(tables?.networks.values() ?? [])].find(({ network }) => network.ingress)
  if (table === undefined || idleTimeouts) return table
  return { ...table, services: withoutIdleTimeouts(table.services) }
}

const withoutIdleTimeouts = remember(
  (services: NetworkTable['services']) =>
    new Map([...services].map(([id, service]) => [id, withoutIdleTimeout(service)])),
)

const withoutIdleTimeout = remember((service: DataPathService): DataPathService => {
  const { idleMs: _, ...options } = service.options
  return { ...service, options }
})

function deviceSysctls(device: string, ipv6: boolean): DesiredEntries['sysctls'] {
  return {
    // Use loose reverse path filtering, because client packets arrive on a device with no route back to the client.
    [`net.ipv4.conf.${device}.rp_filter`]: '2',
    // `ip_forward` stays 1 if someone switches forwarding off for one device, or for all new ones.
    [`net.ipv4.conf.${device}.forwarding`]: '1',
    // Otherwise a container could reach the host's services on 127.0.0.1.
    [`net.ipv4.conf.${device}.route_localnet`]: '0',
    // Ignore router advertisements. Otherwise a container with NET_RAW could make itself the host's router.
    ...(ipv6 && { [`net.ipv6.conf.${device}.accept_ra`]: '0' }),
  }
}

/**
 * Returns the iptables rules that accept Skep's traffic, which the default rules of container engines and firewalls
 * would otherwise drop. Explicit deny rules in the firewall still apply.
 */
function iptablesRules(ipv6: boolean): readonly DesiredIptablesRule[] {
  const forward = [`skg+`, meshDevice].flatMap((device) => [
    `-i ${device} -j ACCEPT`,
    `-o ${device} -j ACCEPT`,
  ])
  const families = ipv6 ? ([4, 6] as const) : ([4] as const)
  return families.flatMap((family) => [
    ...firewallIptables(family),
    ...forward.map((rule) => ({ family, chain: 'FORWARD', position: 'last', rule }) as const),
  ])
}
