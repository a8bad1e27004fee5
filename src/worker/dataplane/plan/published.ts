import { isDeepStrictEqual } from 'node:util'
import { addressesOverlap, isIpv6, taskAddress, taskAddress6 } from '../addresses.js'
import type { PortMapping } from '../local-endpoint.js'
import type {
  DataPathEndpoint,
  DataPathNetwork,
  DataPathService,
  NetworkTable,
  PublishOptions,
  ServiceNetworkOptions,
} from '../../../model/networks/data-path.js'
import { formatPort } from '../../../model/networks/host-ports.js'
import { parseIp, parseIpSubnet } from '../../../model/networks/ip.js'
import { publishAddrsOfPorts } from '../../../model/labels/publish-addr.js'
import { byId, selectTargets, type Peers } from './balancing.js'
import { groupBy } from '../../../env/group-by.js'
import type { GatewayEndpoint } from './gateway-endpoints.js'
import { memoize } from '../../../env/memoize.js'
import { chooseFirewallView, isRestricted } from './user-rules.js'
import type { FirewallView, UserRules } from '../user-rules/rule.js'

/**
 * Computes which host ports this node publishes, and the containers behind each one. A port in host mode belongs to one
 * local container. A port of the routing mesh is published on every node, and leads to the tasks of its service.
 *
 * A release is one version of a service's spec. During an update, tasks of several releases run side by side, and may
 * publish their ports differently.
 */

/** A host port that Skep wants to reserve for containers. */
export interface HostPortClaim {
  readonly protocol: PortMapping['protocol']
  readonly port: number
  /** The host's addresses, subnets and interfaces on which to publish the port. Empty means all. */
  readonly at: readonly string[]
  /**
   * Further lists like `at`, from tasks whose release publishes the port on other addresses. The port is published only
   * on the addresses that are in all lists.
   */
  readonly limits?: readonly (readonly string[])[]
  /**
   * Set if the port is not published on IPv6 addresses, because IPv6 clients would bypass the user's
   * firewall rules. `::1` is still included, because clients of `localhost` try it first.
   */
  readonly isIpv4Only?: true
  /** True if the port belongs to one container. `at` then has addresses only, as in `--publish 127.0.0.1:80:80`. */
  readonly isHostMode: boolean
  /** The service's number of forced updates. When it grows, Skep tries again to take a port that a host process had. */
  readonly forcedUpdates?: number
  /** The IPv4 address and the port to which the IPv6 proxy forwards its clients. */
  readonly to: { readonly host: string; readonly port: number }
}

/** A host port, and the containers to which its connections are sent. */
export interface PublishedPort extends HostPortClaim {
  readonly targetPort: number
  /** The target port for each container address. Overrides `targetPort` while the service's releases differ. */
  readonly ownPorts?: ReadonlyMap<string, number>
  /** The IPv4 and IPv6 addresses of the containers that accept new connections. If empty, connections are refused. */
  readonly targets: readonly string[]
  readonly balancing: ServiceNetworkOptions['balancing']
  readonly idleMs?: number
  /** True if containers see this node's address instead of the client's. */
  readonly hidesClient: boolean
  /** Absent for a port in host mode, of which the firewall always sees `targetPort`. */
  readonly firewall?: FirewallView
}

/** The host addresses, possibly wildcards, on which Skep has reserved a port to keep other processes from using it. */
export type ReservedAddresses = readonly string[]

/**
 * The host ports that Skep has reserved, by `claimKey`. If Skep wants a port but it is not in this map, another process
 * is using it.
 */
export type ReservedPorts = ReadonlyMap<string, ReservedAddresses>

/** The fields that identify a claim. */
export type ClaimedPort = Pick<HostPortClaim, 'protocol' | 'port' | 'at' | 'limits'>

export const claimKey = ({ protocol, port, at, limits = [] }: ClaimedPort): string =>
  [[`${protocol}/${port}`, ...at], ...limits].map((list) => list.join(' ')).join(' & ')

/** Whether a port of the routing mesh is in both lists, but at different addresses or under other firewall rules. */
export function haveMoved(before: readonly PublishedPort[], now: readonly PublishedPort[]): boolean {
  const known = new Map(
    before.filter(({ isHostMode }) => !isHostMode).map((claim) => [formatPort(claim), claim]),
  )
  return now.some((claim) => {
    const old = known.get(formatPort(claim))
    if (old === undefined || old === claim || claim.isHostMode) return false
    return (
      claimKey(old) !== claimKey(claim) ||
      old.isIpv4Only !== claim.isIpv4Only ||
      !isDeepStrictEqual(old.firewall?.ports, claim.firewall?.ports)
    )
  })
}

export interface PublishedInput extends Peers {
  /** Undefined until the managers have sent this node its tables. */
  readonly nodeId: string | undefined
  /**
   * The ingress network with its services and endpoints. Undefined if the swarm has no ingress network, or the managers
   * have not sent it yet.
   */
  readonly ingress: NetworkTable | undefined
  readonly gatewayEndpoints: readonly GatewayEndpoint[]
  /** The IPv4 address of the gateway namespace. */
  readonly router: string
  /** Whether this node can send IPv6 through the routing mesh. */
  readonly ipv6: boolean
  readonly userRules?: UserRules | undefined
}

export const toClaim = ({ protocol, hostPort, hostAddr }: PortMapping): ClaimedPort => ({
  protocol,
  port: hostPort,
  at: hostAddr === undefined ? [] : [hostAddr],
})

/** The host's side of a port mapping. */
type HostSocket = Omit<PortMapping, 'containerPort'>

/** Whether two host port bindings conflict: same protocol and port, and overlapping addresses. */
export function collide(a: HostSocket, b: HostSocket): boolean {
  return (
    a.protocol === b.protocol &&
    a.hostPort === b.hostPort &&
    addressesOverlap(a.hostAddr ?? '*', b.hostAddr ?? '*')
  )
}

export const hostModePorts = memoize(
  ({ addresses, hostPorts }: GatewayEndpoint, userRules: UserRules = []): readonly PublishedPort[] =>
    hostPorts.map((hostPort) => {
      const claim = toClaim(hostPort)
      const to = { host: addresses[0] ?? '', port: hostPort.containerPort }
      const view = { ports: { ip: to.port, ip6: to.port } }
      return {
        ...claim,
        ...(claim.at.length === 0 &&
          isRestricted(userRules, { ...claim, address: to.host }, view, true) && { isIpv4Only: true }),
        isHostMode: true,
        to,
        targetPort: to.port,
        targets: addresses,
        balancing: 'roundrobin',
        hidesClient: false,
      }
    }),
)

/** Returns the ports of the routing mesh, which all nodes publish. */
export function listIngressPorts(input: PublishedInput): readonly PublishedPort[] {
  const { ingress } = input
  if (ingress === undefined) return []
  const byService = groupBy(ingress.endpoints.values(), ({ serviceId }) => serviceId)
  const localByTask = new Map(input.gatewayEndpoints.map((endpoint) => [endpoint.taskId, endpoint]))
  return [...ingress.services.values()].sort(byId).flatMap((service) => {
    const endpoints = byService.get(service.id) ?? []
    const listAddresses = (some: readonly DataPathEndpoint[]) =>
      serviceTargets(input, localByTask, ingress.network, service, some)
    const ports = servicePorts(service, listAddresses(endpoints).join(' '), input.router, input.userRules)
    if (endpoints.every((endpoint) => endpoint.ports === undefined && endpoint.publishOptions === undefined))
      return ports
    return ports.map((port) => {
      const publishingTasks = endpoints.filter((endpoint) => isPort(findTargetPort(endpoint, port)))
      const ownPorts = publishingTasks.flatMap((endpoint) =>
        listAddresses([endpoint]).map((address) => [address, findTargetPort(endpoint, port)] as const),
      )
      return {
        ...narrowPort(port, service, publishingTasks, input.userRules),
        targets: listAddresses(publishingTasks),
        ownPorts: new Map(ownPorts),
      }
    })
  })
}

/**
 * Restricts a port to the host addresses that all its tasks allow. Tasks of different releases may have different
 * settings, and the host accepts a connection before a container is chosen. A task counts from before its start until
 * it gets no new connections.
 */
function narrowPort(
  port: PublishedPort,
  service: DataPathService,
  endpoints: readonly DataPathEndpoint[],
  userRules: UserRules | undefined,
): PublishedPort {
  const counted = endpoints.filter(({ serving, phase }) => serving || phase !== undefined)
  const targetPorts = new Set(counted.map((endpoint) => findTargetPort(endpoint, port)))
  const { firewall, isGuarded } = judgeFirewall(port, [port.targetPort, ...targetPorts], userRules)
  const places: PublishedPlace[] = [port]
  let { hidesClient } = port
  for (const endpoint of counted) {
    // Check a task without options of its own too. Its target port may differ, and `skep.publish-addr` can depend on
    // that.
    const own: PublishOptions = endpoint.publishOptions ?? service.options
    const at = findAddresses(own.publishAddr)(port.port, findTargetPort(endpoint, port), port.protocol)
    places.push(publishedAt(at, isGuarded))
    // Hide the client only if every task asks for that. A server with an allow list may trust the nodes' addresses.
    if (own.ingress !== 'snat') hidesClient = false
  }
  const lists = new Map(places.filter(({ at }) => at.length > 0).map(({ at }) => [at.join(), at]))
  const isIpv4Only = places.some((place) => place.isIpv4Only)
  const [at = [], ...limits] = lists.values()
  if (isIpv4Only && at.length > 0) limits.push(['0.0.0.0', '::1'])
  return {
    ...port,
    at,
    hidesClient,
    firewall,
    ...(limits.length > 0 && { limits }),
    ...(isIpv4Only && { isIpv4Only }),
  }
}

const findAddresses = memoize(publishAddrsOfPorts)

/**
 * Returns the container port to which a published port leads in this task, or 0 if the task's release does not publish
 * that port.
 */
function findTargetPort({ ports }: DataPathEndpoint, { protocol, port, targetPort }: PublishedPort): number {
  if (ports === undefined) return targetPort
  const candidates = indexPorts(ports).get(port) ?? []
  return candidates.find(({ Protocol }) => parseProtocol(Protocol) === protocol)?.TargetPort ?? 0
}

/** Indexes a service's ports by number, because there may be thousands. */
const indexPorts = memoize((ports: DataPathService['ports']) =>
  groupBy(ports, ({ PublishedPort }) => PublishedPort),
)

/** @param joined the target addresses as one space-separated string, so that it works as a memoization key. */
const servicePorts = memoize(
  (
    service: DataPathService,
    joined: string,
    router: string,
    userRules?: UserRules,
  ): readonly PublishedPort[] => {
    const targets = joined === '' ? [] : joined.split(' ')
    const { balancing, idleMs, publishAddr, ingress: mode } = service.options
    const publishAddrsFor = publishAddrsOfPorts(publishAddr)
    const ports: PublishedPort[] = []
    for (const {
      PublishMode,
      Protocol,
      PublishedPort: port = 0,
      TargetPort: targetPort = 0,
    } of service.ports) {
      // A single invalid port would make nftables refuse all rules.
      if (PublishMode === 'host' || !isPort(port) || !isPort(targetPort)) continue
      const claim = { protocol: parseProtocol(Protocol), port, to: { host: router, port } }
      const { firewall, isGuarded } = judgeFirewall(claim, [targetPort], userRules)
      ports.push({
        ...claim,
        ...publishedAt(publishAddrsFor(port, targetPort, claim.protocol), isGuarded),
        firewall,
        isHostMode: false,
        ...(service.forcedUpdates !== undefined && { forcedUpdates: service.forcedUpdates }),
        targetPort,
        targets,
        balancing,
        ...(idleMs !== undefined && { idleMs }),
        hidesClient: mode === 'snat',
      })
    }
    return ports
  },
)

type PublishedPlace = Pick<HostPortClaim, 'at' | 'isIpv4Only'>

/** Returns the port that the host's firewall sees, and whether the user's rules restrict it. */
function judgeFirewall(
  { protocol, port, to }: Pick<HostPortClaim, 'protocol' | 'port' | 'to'>,
  targetPorts: readonly [number, ...number[]],
  userRules: UserRules = [],
) {
  const destination = { protocol, port, address: to.host }
  const firewall = chooseFirewallView(userRules, destination, targetPorts)
  return { firewall, isGuarded: isRestricted(userRules, destination, firewall, false) }
}

/** Returns the host addresses on which a port is published. @param at the port's entries in `skep.publish-addr`. */
function publishedAt(at: readonly string[], isGuarded: boolean): PublishedPlace {
  if (at.includes('0.0.0.0') && at.includes('::')) return { at: [] }
  return at.length === 0 && isGuarded ? { at, isIpv4Only: true } : { at }
}

/**
 * Returns the addresses that a service's published ports forward to. A container on this node is reached at its
 * `docker_gwbridge` address, and one on another node at its routing mesh address.
 */
function serviceTargets(
  input: PublishedInput,
  localByTask: ReadonlyMap<string | undefined, GatewayEndpoint>,
  network: DataPathNetwork,
  { options }: DataPathService,
  endpoints: readonly DataPathEndpoint[],
): readonly string[] {
  const { nodeId, nodes, ipv6 } = input
  const reachable = endpoints.filter((endpoint) =>
    endpoint.nodeId === nodeId
      ? localByTask.has(endpoint.id)
      : options.ingress !== 'local' && endpoint.publishOptions?.ingress !== 'local',
  )
  const targets = selectTargets(reachable, input)
  // For Skep's HTTP proxy, prefer this node's own task. It balances requests itself, so a detour through another node's
  // proxy would only add a host that can fail.
  const ownProxies = targets.filter((endpoint) => endpoint.isProxy === true && endpoint.nodeId === nodeId)
  return (ownProxies.length > 0 ? ownProxies : targets).flatMap((endpoint) =>
    endpoint.nodeId === nodeId
      ? (localByTask.get(endpoint.id)?.addresses ?? [])
      : listMeshAddresses(network, endpoint, ipv6 && nodes.get(endpoint.nodeId)?.ipv6 === true),
  )
}

/**
 * Returns the tasks of Skep's HTTP proxy that have just stopped serving although they should keep running, for example
 * because they are frozen. A task is listed only if another one of its service can take its clients.
 */
export function listStalledProxies(before: NetworkTable, now: NetworkTable): readonly DataPathEndpoint[] {
  const proxies = [...now.endpoints.values()].filter(({ isProxy }) => isProxy === true)
  return proxies.filter(
    ({ id, phase, serviceId }) =>
      phase === 'started' &&
      before.endpoints.get(id)?.serving === true &&
      proxies.some((other) => other.serving && other.serviceId === serviceId),
  )
}

/** Returns a task's addresses in the routing mesh, IPv4 first. Empty if the task has no address in this network. */
export function listMeshAddresses(
  network: DataPathNetwork,
  endpoint: DataPathEndpoint,
  ipv6: boolean,
): readonly string[] {
  return addressesBetweenNodes(endpoint, network, ipv6)
}

const addressesBetweenNodes = memoize(
  ({ addresses }: DataPathEndpoint, { subnets }: DataPathNetwork, ipv6: boolean): readonly string[] => {
    const address = parseIp(addresses.find((text) => !isIpv6(text)) ?? '')
    const subnet = parseIpSubnet(subnets.find(({ subnet }) => !isIpv6(subnet))?.subnet ?? '')
    if (address === undefined || subnet === undefined) return []
    const offset = Number(address.value - subnet.base)
    if (offset <= 0 || offset >= maxOffset) return []
    return [taskAddress(offset), ...(ipv6 ? [taskAddress6(offset)] : [])]
  },
)

const maxOffset = 2 ** 24

export const isPort = (number: number) => Number.isInteger(number) && number >= 1 && number <= 65535

export function parseProtocol(text: string | undefined): PortMapping['protocol'] {
  return text === 'udp' || text === 'sctp' ? text : 'tcp'
}
