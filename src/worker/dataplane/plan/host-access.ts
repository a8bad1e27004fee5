import { groupBy } from '../../../env/group-by.js'
import type { DataPathNetwork } from '../../../model/networks/data-path.js'
import {
  doSubnetsOverlap,
  formatIpSubnet,
  isSubnetWithin,
  parseIpOrSubnet,
  parseIpSubnet,
  type IpSubnet,
} from '../../../model/networks/ip.js'
import type { Gateway } from '../gateway.js'
import { admitsHost, type LocalEndpoint } from '../local-endpoint.js'
import { isInside } from './container-setup.js'

/** A route of the host that is not Skep's. */
export interface HostRoute {
  readonly subnet: IpSubnet
  readonly device: string
  readonly via?: string
  readonly isDown: boolean
}

/** The host's place in an overlay network of a Compose project, as on a bridge. It has only IPv4. */
export interface HostAccess {
  readonly networkId: string
  readonly subnet: string
  /** The network's gateway address. The host has it too, and the containers see the host under it. */
  readonly gateway: string
  /** The addresses at which the host reaches all ports. */
  readonly addresses: readonly string[]
  /**
   * The user's routes whose next hop is one of these containers, such as a VPN server. Each namespace on the way needs a
   * copy, because a routed packet does not carry its next hop.
   */
  readonly routes: readonly { readonly destination: string; readonly via: string }[]
  /** False if the host keeps seeing the containers in `docker_gwbridge`, because its rules expect them there. */
  readonly showsAddresses: boolean
  /** The project's local containers that may call the host. */
  readonly members: readonly HostMember[]
}

export interface HostMember {
  readonly address: string
  /** The container's address in `docker_gwbridge`, whichever of its networks has the default route. */
  readonly gatewayAddress: string
}

export interface HostAccessInput {
  readonly endpoints: readonly LocalEndpoint[]
  readonly networks: ReadonlyMap<string, DataPathNetwork>
  readonly hostRoutes: readonly HostRoute[]
  /** The addresses of the swarm's nodes. */
  readonly nodeAddresses: readonly string[]
  readonly gateway: Gateway
  /** The sources that the user's rules for the host's own ports name, in the firewall or in `pg_hba.conf`. */
  readonly namedSources: readonly string[]
}

/**
 * The start of Docker's pool, which networks outside projects get. LANs and clouds use it too, often behind the default
 * route, so the host gets a subnet there only if a user has chosen it.
 */
const crowdedRange = '10.0.0.0/12'

/** Lists the host's networks by name, as Docker ranks them. Leaves out a subnet that means something else to the host. */
export function listHostAccess(input: HostAccessInput): readonly HostAccess[] {
  const { endpoints, networks, hostRoutes, gateway: own } = input
  const wanting = endpoints.filter(admitsHost)
  if (wanting.length === 0) return []
  const outer = new Map(
    endpoints.flatMap(({ sandbox, gatewayAddresses: [first] = [] }) => (first ? [[sandbox, first]] : [])),
  )
  const nameOf = (id: string) => networks.get(id)?.name ?? ''
  const groups = [...groupBy(wanting, ({ networkId }) => networkId)]
  groups.sort(([a], [b]) => (nameOf(a) < nameOf(b) ? -1 : 1))
  return groups.flatMap(([networkId, containers]) => {
    const { subnet = '', gateway = '' } = networks.get(networkId)?.subnets[0] ?? {}
    const range = parseIpSubnet(subnet)
    const reachable = containers.filter(({ isHostReachable }) => isHostReachable)
    if (range?.family !== 4 || findCollision(subnet, input) !== undefined) return []
    if (reachable.length === 0 && isInside(crowdedRange, gateway)) return []

    const addresses = reachable.flatMap((one) => one.addresses).filter((text) => isInside(subnet, text))
    const routes = hostRoutes.flatMap(({ subnet: destination, via = '', device }) =>
      device === own.device && addresses.includes(via) && !doSubnetsOverlap(destination, range)
        ? { destination: formatIpSubnet(destination), via }
        : [],
    )
    const members = containers.flatMap(({ fromCompose, sandbox, addresses: [address = ''] }) => {
      const gatewayAddress = outer.get(sandbox)
      return fromCompose && gatewayAddress !== undefined ? { address, gatewayAddress } : []
    })
    const showsAddresses = !expectsGatewayNetwork(range, input)
    return { networkId, subnet, gateway, addresses, routes, showsAddresses, members }
  })
}

/** Names what already uses an IPv4 subnet on this host. */
export function findCollision(
  subnet: string,
  { hostRoutes, nodeAddresses, gateway }: Pick<HostAccessInput, 'hostRoutes' | 'nodeAddresses' | 'gateway'>,
): string | undefined {
  const range = parseIpSubnet(subnet)
  const isThroughRange = ({ device, via = '' }: HostRoute) =>
    device === gateway.device && isInside(subnet, via)
  const route = withoutAccessRoutes(hostRoutes, gateway).find(
    (one) => range !== undefined && doSubnetsOverlap(one.subnet, range) && !isThroughRange(one),
  )
  if (route !== undefined) return `the host's route to ${formatIpSubnet(route.subnet)} on ${route.device}`
  const node = nodeAddresses.find((address) => isInside(subnet, address))
  return node && `the node at ${node}`
}

/** Leaves out the routes that the kernel adds for the host's addresses in overlay networks. */
export function withoutAccessRoutes(
  routes: readonly HostRoute[],
  gateway: Gateway | undefined,
): readonly HostRoute[] {
  return routes.filter(
    ({ subnet, device, via }) =>
      device !== gateway?.device ||
      via !== undefined ||
      gateway.subnets.some(({ router }) => isInside(formatIpSubnet(subnet), router)),
  )
}

/** Whether a rule would no longer match the network's containers at their own addresses, and none is meant for these. */
function expectsGatewayNetwork(range: IpSubnet, { namedSources, gateway }: HostAccessInput): boolean {
  const named = namedSources.flatMap((text) => parseIpOrSubnet(text) ?? [])
  if (named.some((source) => isSubnetWithin(range, source))) return false
  const { router } = gateway.subnets[0]
  return named.some((source) => isInside(formatIpSubnet(source), router) && !isSubnetWithin(source, range))
}
