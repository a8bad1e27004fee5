import { networkInterfaces } from 'node:os'
import { doSubnetsOverlap, parseIpSubnet } from '../../../model/ip.js'

/** Networks and routes that may use a subnet already. */
export interface SubnetHolder {
  readonly subnet: string
  readonly what: string
}

/** Whether two subnets share addresses. What is not a subnet shares none. */
export function doOverlap(a: string, b: string): boolean {
  const [left, right] = [parseIpSubnet(a), parseIpSubnet(b)]
  return left !== undefined && right !== undefined && doSubnetsOverlap(left, right)
}

/** Subnets that this host reaches without a router. */
export function subnetsOfHost(): readonly SubnetHolder[] {
  return Object.entries(networkInterfaces()).flatMap(([name, addresses = []]) =>
    addresses.flatMap(({ cidr, internal }) =>
      cidr === null || internal ? [] : [{ subnet: cidr, what: `interface ${name}` }],
    ),
  )
}
