import { isIpv6, isWildcard, taskAddress, taskAddress6 } from '../addresses.js'
import type { PortMapping } from '../local-endpoint.js'
import type {
  DataPathEndpoint,
  DataPathNetwork,
  DataPathService,
  NetworkTable,
  ServiceNetworkOptions,
} from '../../../model/data-path.js'
import { parseIp, parseIpSubnet } from '../../../model/ip.js'
import { publishAddrsOfPorts } from '../../../model/network-labels.js'
import { byId, targetsOf, type Peers } from './balancing.js'
import { groupBy } from '../../../env/group-by.js'
import type { GatewayEndpoint } from './gateway-endpoints.js'
import { remember } from './remember.js'

/** A port of the host that Skep wants for containers. */
export interface HostPortClaim {
  readonly protocol: PortMapping['protocol']
  readonly port: number
  /** Addresses, subnets and interfaces of the host. Empty: all. */
  readonly at: readonly string[]
  /** Present if one container has the port at one address, as with `--publish 127.0.0.1:80:80`. */
  readonly container?: { readonly host: string; readonly port: number }
}

/** Where connections to a port of the host go. */
export interface PublishedPort extends HostPortClaim {
  readonly targetPort: number
  /** Of the containers that take new connections, of both families. Empty: connections are refused. */
  readonly targets: readonly string[]
  readonly balancing: ServiceNetworkOptions['balancing']
  readonly idleMs?: number
  /** Containers see this node instead of the client. */
  readonly hidesClient: boolean
}

/** The addresses at which a claimed port is held: no other program of the host has it there. They can be wildcards. */
export type HeldAddresses = 'all' | readonly string[]

/** By `claimKey`. A port that is missing belongs to another program. */
export type HeldPorts = ReadonlyMap<string, HeldAddresses>

export const claimKey = ({ protocol, port, at }: HostPortClaim): string =>
  `${protocol}/${port}${at.map((place) => ` ${place}`).join('')}`

export interface PublishedInput extends Peers {
  readonly nodeId: string
  /** Of the ingress network. Absent: the swarm has none, or no manager has sent it yet. */
  readonly ingress: NetworkTable | undefined
  readonly gatewayEndpoints: readonly GatewayEndpoint[]
  readonly ipv6: boolean
}

/** Ports that containers of this node have for themselves, then those that all nodes publish. */
export function publishedPorts(input: PublishedInput): readonly PublishedPort[] {
  return [
    ...input.gatewayEndpoints.flatMap((gatewayEndpoint) => hostModePorts(gatewayEndpoint)),
    ...ingressPorts(input),
  ]
}

export const claimOf = ({ protocol, hostPort, hostAddr }: PortMapping): HostPortClaim => ({
  protocol,
  port: hostPort,
  at: hostAddr === undefined ? [] : [hostAddr],
})

/** The host's side of a mapping. */
export type HostSocket = Omit<PortMapping, 'containerPort'>

/** Whether two ports cannot belong to different containers. */
export function collide(a: HostSocket, b: HostSocket): boolean {
  return a.protocol === b.protocol && a.hostPort === b.hostPort && overlap(a.hostAddr, b.hostAddr)
}

function overlap(a: string | undefined, b: string | undefined): boolean {
  if (a === undefined || b === undefined || a === b) return true
  return isIpv6(a) === isIpv6(b) && (isWildcard(a) || isWildcard(b))
}

const hostModePorts = remember(({ addresses, hostPorts }: GatewayEndpoint): readonly PublishedPort[] =>
  hostPorts.map((hostPort) => ({
    ...claimOf(hostPort),
    ...(hostPort.hostAddr !== undefined && {
      container: { host: addresses[0] ?? '', port: hostPort.containerPort },
    }),
    targetPort: hostPort.containerPort,
    targets: addresses,
    balancing: 'roundrobin',
    hidesClient: false,
  })),
)

function ingressPorts(input: PublishedInput): readonly PublishedPort[] {
  const { ingress } = input
  if (ingress === undefined) return []
  const byService = groupBy(ingress.endpoints.values(), ({ serviceId }) => serviceId)
  const gatewayEndpoints = new Map(
    input.gatewayEndpoints.map((gatewayEndpoint) => [gatewayEndpoint.taskId, gatewayEndpoint]),
  )
  return [...ingress.services.values()].sort(byId).flatMap((service) => {
    const targets = serviceTargets(
      input,
      gatewayEndpoints,
      ingress.network,
      service,
      byService.get(service.id) ?? [],
    )
    return servicePorts(service, targets.join(' '))
  })
}

/** @param joined the targets as one text, which `remember` can compare. */
const servicePorts = remember((service: DataPathService, joined: string): readonly PublishedPort[] => {
  const targets = joined === '' ? [] : joined.split(' ')
  const { balancing, idleMs, publishAddr, ingress: mode } = service.options
  const placesOf = publishAddrsOfPorts(publishAddr)
  return (
    service.ports
      .filter(({ PublishMode }) => PublishMode !== 'host')
      .map(({ Protocol, PublishedPort = 0, TargetPort = 0 }) => ({
        protocol: protocolOf(Protocol),
        port: PublishedPort,
        at: placesOf(PublishedPort, TargetPort, protocolOf(Protocol)),
        targetPort: TargetPort,
        targets,
        balancing,
        ...(idleMs !== undefined && { idleMs }),
        hidesClient: mode === 'snat',
      }))
      // One that nftables refuses would keep all others out.
      .filter(({ port, targetPort }) => isPort(port) && isPort(targetPort))
  )
})

/** Containers of this node at their legs, those of other nodes at their addresses between the nodes. */
function serviceTargets(
  input: PublishedInput,
  gatewayEndpointsByTask: ReadonlyMap<string | undefined, GatewayEndpoint>,
  network: DataPathNetwork,
  { options }: DataPathService,
  endpoints: readonly DataPathEndpoint[],
): readonly string[] {
  const { nodeId, ipv6 } = input
  const reachable = endpoints.filter((endpoint) =>
    endpoint.nodeId === nodeId ? gatewayEndpointsByTask.has(endpoint.id) : options.ingress !== 'local',
  )
  return targetsOf(reachable, input).flatMap((endpoint) =>
    endpoint.nodeId === nodeId
      ? (gatewayEndpointsByTask.get(endpoint.id)?.addresses ?? [])
      : meshAddresses(network, endpoint, ipv6),
  )
}

/** Addresses of a published task between the nodes, IPv4 first. Empty for one that has none in this network. */
export function meshAddresses(
  network: DataPathNetwork,
  endpoint: DataPathEndpoint,
  ipv6: boolean,
): readonly string[] {
  return addressesBetweenNodes(endpoint, network, ipv6)
}

const addressesBetweenNodes = remember(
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

export const isPort = (number: number) => number >= 1 && number <= 65535

export function protocolOf(text: string | undefined): PortMapping['protocol'] {
  return text === 'udp' || text === 'sctp' ? text : 'tcp'
}
