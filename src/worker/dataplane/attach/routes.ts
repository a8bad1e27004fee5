import type { DataPathNetwork } from '../../../model/networks/data-path.js'
import { proxyNetwork } from '../../../model/services/sites.js'
import { isIpv6, splitSubnet } from '../addresses.js'
import type { Gateway } from '../gateway.js'
import type { LocalEndpoint } from '../local-endpoint.js'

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
    ...splitSubnet(subnet).map((destination) => ({ destination, via: gateway })),
  ])
}

/** Whether a network can lead its containers to the host. That of the HTTP proxies is not one of the user's. */
export const mayHaveDefaultRoute = ({ id, internal }: Pick<DataPathNetwork, 'id' | 'internal'>): boolean =>
  !internal && id !== proxyNetwork.id

/**
 * Returns the next hops of a container's default routes in an overlay network, IPv4 first, and the routes that lead to
 * those outside the network.
 */
export function defaultRoutes(
  { subnets }: Pick<DataPathNetwork, 'subnets'>,
  { gatewayAddresses = [], routesViaHost }: Pick<LocalEndpoint, 'gatewayAddresses' | 'routesViaHost'>,
  gateway: Gateway | undefined,
): { readonly nextHops: readonly string[]; readonly routes: readonly ContainerRoute[] } {
  const nextHops = gatewayAddresses.flatMap(
    (address) => subnets.find((subnet) => isIpv6(subnet.gateway) === isIpv6(address))?.gateway ?? [],
  )
  const host = gateway?.subnets[0].gateway
  if (routesViaHost !== true || host === undefined || nextHops.length === 0) return { nextHops, routes: [] }
  return { nextHops: [host, ...nextHops.slice(1)], routes: [{ destination: `${host}/32` }] }
}

/**
 * Returns the MTU of the interface that has a container's default route. A VPN's packets fill that of the way out, so
 * only the routes within the network get the smaller MTU of its tunnels.
 */
export const computeWideMtu = (network: DataPathNetwork, mtu: number, gateway: Gateway | undefined): number =>
  network.mtu === undefined ? Math.max(mtu, gateway?.mtu ?? 0) : mtu

/**
 * Returns a container's next hops in the gateway network, IPv4 first, and the other routes that it needs there.
 * Containers reach the host through a namespace of Skep's, the gateway namespace, which answers ARP requests for the
 * host's address (proxy ARP). So for IPv4 the next hop is the host's address. IPv6 has no such proxy for a whole
 * subnet, so explicit routes lead to the gateway namespace's own address.
 */
export function gatewayRoutes({ subnets: [ipv4, ...ipv6] }: Gateway): {
  readonly nextHops: readonly string[]
  readonly routes: readonly ContainerRoute[]
} {
  return {
    nextHops: [ipv4.gateway, ...ipv6.map(({ router }) => router)],
    routes: overlayRoutes({ subnets: ipv6.map(({ subnet, router }) => ({ subnet, gateway: router })) }),
  }
}
