import { networkInterfaces } from 'node:os'
import { doSubnetsOverlap, parseIpSubnet } from '../../../model/networks/ip.js'

/** A subnet that is already in use, and a description of the network or interface that uses it. */
export interface UsedSubnet {
  readonly subnet: string
  readonly what: string
}

/** True if two subnets overlap. False if either is not a valid subnet. */
export function doOverlap(a: string, b: string): boolean {
  const left = parseIpSubnet(a)
  const right = parseIpSubnet(b)
  return left !== undefined && right !== undefined && doSubnetsOverlap(left, right)
}

/** Returns the subnets that this host's interfaces are directly connected to. */
export function listSubnetsOfHost(): readonly UsedSubnet[] {
  return Object.entries(networkInterfaces()).flatMap(([name, addresses = []]) =>
    addresses.flatMap(({ cidr, internal }) =>
      cidr === null || internal ? [] : [{ subnet: cidr, what: `interface ${name}` }],
    ),
  )
}
