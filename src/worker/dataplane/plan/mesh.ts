import { hostPrefix, isIpv6, minIpv6Mtu, taskSubnet, taskSubnet6 } from '../addresses.js'
import type { Gateway } from '../gateway.js'
import { getNamespaceName } from '../interface.js'
import { gatewayNetworkId, type LocalEndpoint } from '../local-endpoint.js'
import type {
  DataPathNetwork,
  DataPathNode,
  DataPathService,
  NetworkTable,
  NetworkTables,
} from '../../../model/networks/data-path.js'
import { isGone } from './balancing.js'
import { buildGatewayFirewall, type PublishedContainer } from './firewall.js'
import { replyRoutes } from './mesh-replies.js'
import { buildMeshRules } from './mesh-filter.js'
import { listGatewayEndpoints, type GatewayEndpoint } from './gateway-endpoints.js'
import type { HostAccess } from './host-access.js'
import { buildAccessEntries, buildAccessTranslations } from './host-access-rules.js'
import { isLocalTask, meshDevice, buildMeshEntries, buildMesh, buildRoute } from './mesh-nodes.js'
import { routing4, routing6 } from './overlay.js'
import { hostModePorts, listIngressPorts, isPort, parseProtocol, type PublishedPort } from './published.js'
import { memoize } from '../../../env/memoize.js'
import { computeMtu, type Underlay } from './underlay.js'
import { hostMac, uplinkDevice, uplinkMac } from './uplink.js'
import { buildVxlanReceiverRules } from './vxlan-senders.js'
import { buildOwnerEntries, type DesiredEntries, type DesiredNamespace } from './desired.js'
import { selectRulesFor } from './user-rules.js'
import type { UserRules } from '../user-rules/rule.js'

/**
 * Computes the desired state of the gateway namespace. This network namespace takes the place of Docker's
 * `docker_gwbridge` bridge: it routes between this node's containers and the host. It also runs the routing mesh, which
 * load-balances each published port across the service's tasks on all nodes.
 */

/** The input for the plans of the host's namespace and of the gateway namespace. */
export interface MeshInput {
  /** The swarm's nodes and overlay networks, as sent by the managers. Undefined until the first update arrives. */
  readonly tables: NetworkTables | undefined
  /** The overlay networks that are set up on this node, by ID. */
  readonly networks: ReadonlyMap<string, DataPathNetwork>
  /** All endpoints of the local containers that have a way to the host. */
  readonly endpoints: readonly LocalEndpoint[]
  /** IDs of the nodes that do not respond on the data path. */
  readonly silent: ReadonlySet<string>
  readonly underlay: Underlay
  /** Has no IPv6 subnet if the host has IPv6 switched off. */
  readonly gateway: Gateway
  /** Whether the kernel supports per-connection idle timeouts. */
  readonly idleTimeouts: boolean
  readonly userRules?: UserRules
  readonly hostAccess?: readonly HostAccess[]
  /** The host's IPv4 addresses, except those that Skep has given it. */
  readonly hostAddresses?: readonly string[]
}

/** Whether this node can exchange IPv6 connections to published ports with other nodes. */
export function hasIpv6Mesh(input: Pick<MeshInput, 'tables' | 'underlay' | 'gateway'>): boolean {
  const ingress = ingressTable(input.tables)?.network
  return (
    input.gateway.subnets.length > 1 &&
    ingress !== undefined &&
    computeMtu(ingress, input.underlay) >= minIpv6Mtu
  )
}

/** Computes and caches the intermediate results that `listPortsToReserve` and `planMesh` share. */
const computeBasis = memoize((input: MeshInput) => {
  const { tables, silent, gateway } = input
  const gatewayEndpoints = listGatewayEndpoints(input.endpoints, input.networks, gateway)
  const ingress = findIngress(input)
  const ipv6 = hasIpv6Mesh(input)
  const userRules = input.userRules && selectRulesFor(input.userRules, gateway.device)
  const ports = listIngressPorts({
    nodeId: tables?.nodeId,
    nodes: tables?.nodes ?? new Map<string, DataPathNode>(),
    silent,
    ingress,
    gatewayEndpoints,
    router: gateway.subnets[0].router,
    ipv6,
    userRules,
  })
  return { gatewayEndpoints, ingress, ipv6, ports, userRules }
})

/** Returns the ports that this node should reserve on the host: those in host mode, then those of the routing mesh. */
export function listPortsToReserve(input: MeshInput): readonly PublishedPort[] {
  const { gatewayEndpoints, ports, userRules } = computeBasis(input)
  return [...gatewayEndpoints.flatMap((endpoint) => hostModePorts(endpoint, userRules)), ...ports]
}

/** Returns the local containers that have published ports, including those that do not accept connections yet. */
function publishedContainers(
  ingress: NetworkTable | undefined,
  gatewayEndpoints: readonly GatewayEndpoint[],
): readonly PublishedContainer[] {
  return gatewayEndpoints.flatMap((endpoint) => {
    const task = ingress?.endpoints.get(endpoint.taskId ?? '')
    const service = ingress?.services.get(task?.serviceId ?? '')
    return buildPublishedContainer(endpoint, service && (task?.ports ?? service.ports))
  })
}

const buildPublishedContainer = memoize(
  (
    gatewayEndpoint: GatewayEndpoint,
    ofMesh: DataPathService['ports'] | undefined,
  ): PublishedContainer | [] => {
    const ports = [
      ...gatewayEndpoint.hostPorts.map(({ protocol, containerPort: port }) => ({ protocol, port })),
      ...(ofMesh ?? []).map(({ Protocol, TargetPort: port = 0 }) => ({
        protocol: parseProtocol(Protocol),
        port,
      })),
    ].filter(({ port }) => isPort(port))
    return ports.length > 0 ? { gatewayEndpoint, ports } : []
  },
)

/** Returns the desired state of the gateway namespace: its link to the host, gateway endpoints, and the routing mesh. */
export function planMesh(input: MeshInput): DesiredNamespace {
  const { tables, gateway, hostAccess = [] } = input
  const { device, mtu, subnets } = gateway
  const { gatewayEndpoints, ingress, ipv6, ports } = computeBasis(input)
  const published = publishedContainers(ingress, gatewayEndpoints)
  const mesh =
    tables === undefined ? undefined : buildMesh(tables, ingress, gatewayEndpoints, input.underlay, ipv6)
  const serves = mesh?.tasks.some(isLocalTask) === true
  const remote = (mesh?.tasks ?? []).filter((task) => {
    const endpoint = ingress?.endpoints.get(task.id)
    return !isLocalTask(task) && endpoint !== undefined && !isGone(endpoint, input.silent)
  })
  return {
    name: getNamespaceName(gatewayNetworkId),
    links: [
      { kind: 'veth', name: uplinkDevice, mac: uplinkMac, mtu, peer: { name: device, mac: hostMac } },
      ...(mesh === undefined ? [] : [mesh.link]),
    ],
    sysctls: {
      ...routing4,
      // Containers expect the host's address to be on-link, as on Docker's bridge.
      'net.ipv4.conf.all.proxy_arp': '1',
      ...(hostAccess.length > 0 && answerAtOnce(uplinkDevice)),
      ...(subnets.length > 1 && routing6),
    },
    addresses: subnets.map(({ router }) => ({ device: uplinkDevice, address: hostPrefix(router) })),
    routes: subnets.map(({ gateway: via }) => ({
      ...buildRoute(via, uplinkDevice, via),
      destination: 'default',
    })),
    neighbours: subnets.map(({ gateway: address }) => ({ device: uplinkDevice, address, mac: hostMac })),
    forwarding: [],
    rules: [],
    groups: [
      ...gatewayEndpoints.map((endpoint) => endpointEntries(endpoint, gateway)),
      ...hostAccess.map((access) => buildAccessEntries(access, gateway)),
      ...(mesh === undefined ? [] : buildMeshEntries(mesh, ipv6)),
      ...(serves ? [replyRoutes(mesh.peers, ipv6)] : []),
    ],
    addressUse: {
      subnets: [...subnets.map(({ subnet }) => subnet), taskSubnet, ...(ipv6 ? [taskSubnet6] : [])],
      owners: new Map([
        ...subnets.flatMap(({ gateway, router }) => buildOwnerEntries(uplinkDevice, [gateway, router])),
        ...gatewayEndpoints.flatMap(({ id, addresses }) => buildOwnerEntries(id, addresses)),
        ...hostAccess.flatMap(({ networkId, addresses, members }) =>
          buildOwnerEntries(networkId, [...addresses, ...members.map(({ address }) => address)]),
        ),
        ...remote.flatMap(({ id, addresses }) => buildOwnerEntries(id, addresses)),
      ]),
    },
    nftables: [
      buildMeshRules(gateway, mesh, ports),
      ...buildAccessTranslations(hostAccess, gateway, input.hostAddresses ?? []),
      ...buildGatewayFirewall(gateway, gatewayEndpoints, published, hostAccess),
      ...(mesh === undefined
        ? []
        : buildVxlanReceiverRules(meshDevice, mesh.network, mesh.peers, input.underlay.encryption)),
    ].join(''),
    udpDestinations: ports
      .filter(({ protocol }) => protocol === 'udp')
      .flatMap(({ port, targets }) =>
        listRouters(gateway, targets).map((address) => ({
          family: isIpv6(address) ? 'ipv6' : 'ipv4',
          address,
          port,
        })),
      ),
  }
}

/** Returns the gateway namespace's address in each IP family in which a port has targets. */
export const listRouters = ({ subnets }: Gateway, targets: readonly string[]): readonly string[] =>
  subnets
    .map(({ router }) => router)
    .filter((router) => targets.some((target) => isIpv6(target) === isIpv6(router)))

const endpointEntries = memoize(
  ({ device, isShared, mac, addresses }: GatewayEndpoint, { subnets }: Gateway): Partial<DesiredEntries> => ({
    // An overlay network's namespace looks up no neighbours.
    ...(!isShared && {
      sysctls: answerAtOnce(device),
      // With IPv6, a device responds to neighbour lookups only for its own addresses.
      addresses: subnets.slice(1).map(({ router }) => ({ device, address: hostPrefix(router) })),
    }),
    routes: addresses.map((address) => buildRoute(address, device)),
    neighbours: addresses.map((address) => ({ device, address, mac })),
  }),
)

/** By default, the kernel delays its ARP replies for other hosts by up to 0.8 s. */
const answerAtOnce = (device: string) => ({ [`net.ipv4.neigh.${device}.proxy_delay`]: '0' })

export const ingressTable = (tables: NetworkTables | undefined): NetworkTable | undefined =>
  [...(tables?.networks.values() ?? [])].find(({ network }) => network.ingress)

/** Returns the ingress network's state. Removes the services' idle timeouts if the kernel does not support them. */
function findIngress({ tables, idleTimeouts }: MeshInput): NetworkTable | undefined {
  const table = ingressTable(tables)
  if (table === undefined || idleTimeouts) return table
  return { ...table, services: withoutIdleTimeouts(table.services) }
}

const withoutIdleTimeouts = memoize(
  (services: NetworkTable['services']) =>
    new Map([...services].map(([id, service]) => [id, withoutIdleTimeout(service)])),
)

const withoutIdleTimeout = memoize((service: DataPathService): DataPathService => {
  const { idleMs: _, ...options } = service.options
  return { ...service, options }
})
