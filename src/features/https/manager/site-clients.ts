// A container reaches the proxies with an address of its node. So a subnet of clients or balancers must not include it.
import { memoize } from '../../../env/memoize.js'
import {
  formatIp,
  formatIpSubnet,
  isInSubnet,
  isSubnetWithin,
  parseIp,
  parseIpOrSubnet,
  countAddresses,
  subnetsWithout,
  type IpAddress,
  type IpSubnet,
} from '../../../model/networks/ip.js'
import { subnets } from '../../../model/labels/http.js'
import { getHostname, type Node } from '../../../model/objects.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
import type { View } from '../../../store/schema.js'

export interface NodeAddress extends IpAddress {
  readonly node: Node
  /** See `DataPathDescription.gateway`. */
  readonly isGateway: boolean
}

/** Returns the same list while no node changes. */
export function nodeAddresses(view: View): readonly NodeAddress[] {
  const [first, ...others] = view.nodes.unsorted()
  return first === undefined ? [] : resolveAddresses(first, ...others)
}

const resolveAddresses = memoize((first: Node, ...others: readonly Node[]) =>
  [first, ...others].flatMap((node): readonly NodeAddress[] => {
    const { gateway = '', hostAddresses = [] } = node.dataPath ?? {}
    return hostAddresses.flatMap((text) => {
      const address = parseIp(text)
      return address ? { ...address, node, isGateway: text === gateway } : []
    })
  }),
)

const parseAll = (list: readonly string[]) =>
  [...new Set(list)].flatMap((item) => parseIpOrSubnet(item) ?? [])
const isOneAddress = (subnet: IpSubnet) => countAddresses(subnet) === 1n

/**
 * Removes the nodes' addresses from a list of subnets. An explicitly listed address stays, unless it is a gateway
 * address, behind which any client may hide.
 */
export const withoutNodes = memoize(
  (list: readonly string[], nodes: readonly NodeAddress[]): readonly string[] => {
    const all = parseAll(list).sort(
      (a, b) => a.family - b.family || Number(a.base - b.base) || a.prefixLength - b.prefixLength,
    )
    // Nested subnets would repeat the work for each node.
    const outermost: IpSubnet[] = []
    for (const subnet of all) {
      const last = outermost.at(-1)
      if (!isOneAddress(subnet) && !(last && isSubnetWithin(last, subnet))) outermost.push(subnet)
    }
    const gateways = nodes.filter(({ isGateway }) => isGateway)
    return [
      ...outermost.flatMap((subnet) => subnetsWithout(subnet, nodes)),
      ...all.filter(isOneAddress).flatMap((subnet) => subnetsWithout(subnet, gateways)),
    ].map(formatIpSubnet)
  },
)

/** Maps Traefik's settings for trusted load balancers to the flags of `skep http on`. */
const trustOptions = { forwardedheaders: '--trust', proxyprotocol: '--proxy-protocol' }

function trustedBy({ TaskTemplate: task }: ServiceSpec, setting: string): readonly string[] {
  const flag = new RegExp(`^--entrypoints[.]web(?:secure)?[.]${setting}[.]trustedips=(.*)`, 'i')
  const items = (task?.ContainerSpec?.Args ?? []).flatMap((arg) => flag.exec(arg)?.[1]?.split(',') ?? [])
  return items.flatMap((item) => subnets.parse(item) ?? [])
}

/** Lists the subnets whose `X-Forwarded-For` the proxies believe. */
export const trustedSubnets = (view: View): readonly string[] =>
  view.services.by('http', 'proxy').flatMap(({ spec }) => trustedBy(spec, 'forwardedheaders'))

export const trustRemedy =
  "List only the balancers' addresses. If a balancer runs on a node, add that address by itself"

/** Describes each subnet that a proxy trusts, and that includes a node's address which its list does not name. */
export function trustFaults(view: View, proxy: ServiceSpec): readonly string[] {
  return Object.entries(trustOptions).flatMap(([setting, option]) => {
    const list = parseAll(trustedBy(proxy, setting))
    const isNamed = (address: IpAddress) =>
      list.some((subnet) => isOneAddress(subnet) && isInSubnet(subnet, address))
    return list.flatMap((subnet) => {
      const found = nodeAddresses(view).find((address) => isInSubnet(subnet, address) && !isNamed(address))
      if (found === undefined) return []
      return `${option} ${formatIpSubnet(subnet)} includes ${formatIp(found)} of ${getHostname(found.node)}, so each container there can pose as any client`
    })
  })
}
