import type { DataPathNetwork } from '../../../model/data-path.js'
import { formatIpSubnet, parseIpSubnet, sizeOf } from '../../../model/ip.js'

/** A route inside a container. Without `via` the destination is reached directly. */
export interface ContainerRoute {
  readonly destination: string
  readonly via?: string
}

/**
 * Returns the routes that send all of a container's overlay traffic through the network's gateway. The engine adds an
 * on-link route for the whole subnet, so these override it with the subnet's two halves.
 */
export function overlayRoutes({ subnets }: Pick<DataPathNetwork, 'subnets'>): readonly ContainerRoute[] {
  return subnets.flatMap(({ subnet, gateway }) => [
    { destination: `${gateway}/${gateway.includes(':') ? 128 : 32}` },
    ...halvesOf(subnet).map((destination) => ({ destination, via: gateway })),
  ])
}

function halvesOf(text: string): readonly string[] {
  const subnet = parseIpSubnet(text)
  if (subnet === undefined) return []
  const lower = { ...subnet, prefixLength: subnet.prefixLength + 1 }
  return [lower, { ...lower, base: lower.base + sizeOf(lower) }].map(formatIpSubnet)
}
