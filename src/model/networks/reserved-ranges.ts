import { doSubnetsOverlap, parseIpSubnet, type IpSubnet } from './ip.js'

/** Address and ID ranges that Skep uses internally. User networks must not overlap them. */

/** Skep's unique local IPv6 prefix, a /48. */
export const reservedPrefix6 = 'fd73:6b65:7000'

const reservedSubnets: readonly IpSubnet[] = ['240.0.0.0/4', `${reservedPrefix6}::/48`].flatMap(
  (text) => parseIpSubnet(text) ?? [],
)

/** The reserved range that a subnet overlaps with, if any. */
export function findReservedSubnet(subnet: IpSubnet): IpSubnet | undefined {
  return reservedSubnets.find((reserved) => doSubnetsOverlap(reserved, subnet))
}

/**
 * The first automatically assigned VXLAN ID. Docker's swarm mode counts up from 4096, so Skep uses the upper half of
 * the ID range. This lets both run on the same network segment.
 */
export const firstVxlanId = 2 ** 23
/** The highest VXLAN ID that a network may use. The 16 above it are reserved for Skep's own traffic between nodes. */
export const lastVxlanId = 2 ** 24 - 1 - 16
