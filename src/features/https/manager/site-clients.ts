// A container's requests reach the proxies from an address of its node. So allow lists and trusted subnets must leave
// out the nodes' addresses, or any container would pass as an allowed client.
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

/** Lists the addresses of all nodes. The list keeps its identity until a node changes, so it can be a cache key. */
export function listNodeAddresses(view: View): readonly NodeAddress[] {
  const [first, ...others] = view.nodes.unsorted()
  return first === undefined ? [] : parseNodeAddresses(first, ...others)
}

const parseNodeAddresses = memoize((first: Node, ...others: readonly Node[]): readonly NodeAddress[] => {
  const addresses: NodeAddress[] = []
  for (const node of [first, ...others]) {
    const { gateway = '', hostAddresses = [] } = node.dataPath ?? {}
    for (const text of hostAddresses) {
      const address = parseIp(text)
      if (address !== undefined) addresses.push({ ...address, node, isGateway: text === gateway })
    }
  }
  return addresses
})

const parseAll = (list: readonly string[]) =>
  [...new Set(list)].flatMap((item) => parseIpOrSubnet(item) ?? [])
const isOneAddress = (subnet: IpSubnet) => countAddresses(subnet) === 1n

/**
 * Removes the nodes' addresses from a list of subnets. An explicitly listed address stays, unless it is a gateway
 * address, because any client's requests may arrive from there.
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
      const isNested = last !== undefined && isSubnetWithin(last, subnet)
      if (!isOneAddress(subnet) && !isNested) outermost.push(subnet)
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
export const listTrustedSubnets = (view: View): readonly string[] =>
  view.services.by('http', 'proxy').flatMap(({ spec }) => trustedBy(spec, 'forwardedheaders'))

export const trustRemedy =
  "List only the balancers' addresses. If a balancer runs on a node, add that address by itself"

/** Describes each trusted subnet of a proxy that includes a node's address, unless that address is listed by itself. */
export function findTrustFaults(view: View, proxy: ServiceSpec): readonly string[] {
  const faults: string[] = []
  for (const [setting, option] of Object.entries(trustOptions)) {
    const trusted = parseAll(trustedBy(proxy, setting))
    const isListed = (address: IpAddress) =>
      trusted.some((subnet) => isOneAddress(subnet) && isInSubnet(subnet, address))

    for (const subnet of trusted) {
      const included = listNodeAddresses(view).find(
        (address) => isInSubnet(subnet, address) && !isListed(address),
      )
      if (included === undefined) continue
      faults.push(
        `${option} ${formatIpSubnet(subnet)} includes ${formatIp(included)} of ${getHostname(included.node)}, so each container there can pose as any client`,
      )
    }
  }
  return faults
}
