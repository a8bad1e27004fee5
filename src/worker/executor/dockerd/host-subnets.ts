import { readFileSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { doSubnetsOverlap, parseIpSubnet } from '../../../model/ip.js'

/** A subnet that is already in use, and a description of the network or interface that uses it. */
export interface SubnetHolder {
  readonly subnet: string
  readonly what: string
}

/** True if two subnets overlap. False if either is not a valid subnet. */
export function doOverlap(a: string, b: string): boolean {
  const [left, right] = [parseIpSubnet(a), parseIpSubnet(b)]
  return left !== undefined && right !== undefined && doSubnetsOverlap(left, right)
}

/** Returns the subnets that this host's interfaces are directly connected to. */
export function subnetsOfHost(): readonly SubnetHolder[] {
  return Object.entries(networkInterfaces()).flatMap(([name, addresses = []]) =>
    addresses.flatMap(({ cidr, internal }) =>
      cidr === null || internal ? [] : [{ subnet: cidr, what: `interface ${name}` }],
    ),
  )
}

/** Shorter prefixes stand for a default route, as the 0.0.0.0/1 of a VPN does. */
const minRoutePrefix = 8

/** Returns the IPv4 subnets to which the host's main table has a route. */
export function routesOfHost(): readonly SubnetHolder[] {
  // The columns are: Iface Destination Gateway Flags RefCnt Use Metric Mask. Addresses are little-endian.
  const lines = readFileSync('/proc/thread-self/net/route', 'utf8').trim().split('\n').slice(1)
  return lines.flatMap((line) => {
    const [device = '', destination = '', , , , , , mask = ''] = line.split('\t')
    const prefix = parseInt(mask, 16).toString(2).replaceAll('0', '').length
    const subnet = `${Buffer.from(destination, 'hex').reverse().join('.')}/${prefix}`
    return prefix < minRoutePrefix ? [] : [{ subnet, what: `a route through ${device}` }]
  })
}
