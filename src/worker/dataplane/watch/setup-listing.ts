// Finds what a container has set up by itself in the kernel's listing of its namespace.
import type { DataPathNetwork } from '../../../model/networks/data-path.js'
import { withoutPrefix } from '../../../model/networks/ip.js'
import { isIpv6 } from '../addresses.js'
import type { Listing } from '../apply/kernel.js'
import type { LocalEndpoint } from '../local-endpoint.js'
import {
  isInside,
  maxOwnEntries,
  normalizeAddress,
  prefixLength,
  type ContainerSetup,
  type OwnRoute,
} from '../plan/container-setup.js'

export interface SetupInput {
  readonly listing: Pick<Listing, 'links' | 'entries'>
  readonly endpoint: LocalEndpoint
  readonly network: DataPathNetwork
  /** The addresses that Skep has given to the container, in all its networks. */
  readonly given: readonly string[]
  readonly before: ContainerSetup | undefined
  /** The number for the addresses that are new. */
  readonly now: number
}

/** Returns undefined if the container has set up nothing. */
export function parseSetup(input: SetupInput): ContainerSetup | undefined {
  const { listing, endpoint, network, given, before, now } = input
  const device = listing.links.find(({ mac }) => mac === endpoint.mac)?.name
  const { subnet = '', gateway } = network.subnets[0] ?? {}
  // The next hop of `routesViaHost` has a route of its own. It stays when `docker_gwbridge` gets another subnet.
  const host = endpoint.routesViaHost && findOutsideHop(listing, device, subnet)
  const known = new Set(given.map(normalizeAddress))
  const addresses = new Map<string, number>()
  const routes: OwnRoute[] = []
  for (const { entry, isSpecial } of listing.entries) {
    // A server behind a load balancer keeps the shared address on `lo`, so as not to claim it.
    if (entry.kind === 'address' && entry.device !== 'lo') {
      const address = normalizeAddress(withoutPrefix(entry.address))
      if (!known.has(address)) addresses.set(address, before?.addresses.get(address) ?? now)
    }
    if (entry.kind !== 'route' || entry.table !== undefined || isIpv6(entry.destination)) continue
    const { destination, via } = entry
    const isOnLink = isInside(subnet, withoutPrefix(destination)) || destination === `${host}/32`
    const isUsual = via === undefined ? isOnLink : via === gateway || via === host
    const mayLeadToPeer = entry.device === device && isSpecial !== true && !isUsual
    routes.push({ destination, ...(mayLeadToPeer && { peer: via ?? 'on-link' }) })
  }
  const hasPeer = routes.some(({ peer }) => peer !== undefined)
  if (addresses.size + routes.length > maxOwnEntries) {
    // Packets for a VPN must not take the default route.
    const nowhere = hasPeer ? [{ destination: '0.0.0.0/0', peer: '0.0.0.0' }] : []
    return { addresses: new Map(), routes: nowhere, isTooLarge: true }
  }
  if (!hasPeer) return addresses.size === 0 ? undefined : { addresses, routes: [] }
  // The sort is stable, and the kernel lists the lowest metric first.
  return { addresses, routes: routes.sort((a, b) => prefixLength(b) - prefixLength(a)) }
}

function findOutsideHop(
  { entries }: SetupInput['listing'],
  device: string | undefined,
  subnet: string,
): string | undefined {
  const hops = entries.flatMap(({ entry }) =>
    entry.kind === 'route' && entry.device === device ? (entry.via ?? []) : [],
  )
  return hops.find((hop) => !isIpv6(hop) && !isInside(subnet, hop))
}
