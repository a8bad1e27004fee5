import type { DataPathNetwork } from '../../../model/data-path.js'
import { formatIpSubnet, parseIpSubnet, sizeOf } from '../../../model/ip.js'

/** A route inside a container. Without `via` the destination is reached directly. */
export interface ContainerRoute {
  readonly destination: string
  readonly via?: string
}

/**
 * Routes by which a container sends all traffic of an overlay network to its gateway. The engine also gives the
 * container a route that calls the whole subnet directly reachable, which two halves of the subnet override.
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
