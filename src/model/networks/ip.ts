import { isIP } from 'node:net'

/** Arithmetic on IPv4 and IPv6 addresses and subnets. An address's `value` is a 32-bit or 128-bit integer. */
export type IpFamily = 4 | 6

export interface IpAddress {
  readonly family: IpFamily
  readonly value: bigint
}

export interface IpSubnet {
  readonly family: IpFamily
  /** The subnet's first address. */
  readonly base: bigint
  readonly prefixLength: number
}

/**
 * Parses `10.0.1.2` or `fd00::2`. Returns undefined for invalid input, including IPv6 zones (`%eth0`) and IPv4 octets
 * with leading zeros.
 */
export function parseIp(text: string): IpAddress | undefined {
  const family = text.includes('%') ? 0 : isIP(text)
  if (family === 4) return { family, value: joinParts(text.split('.').map(BigInt), 8n) }
  if (family !== 6) return undefined
  const [left = [], right] = text.split('::').map(parseGroups)
  if (right === undefined) return { family, value: joinParts(left, 16n) }
  // `::` stands for as many groups of zeros as are missing.
  const zeros = Array<bigint>(8 - left.length - right.length).fill(0n)
  return { family, value: joinParts([...left, ...zeros, ...right], 16n) }
}

/** Formats an address in its canonical short form (RFC 5952 for IPv6). */
export function formatIp({ family, value }: IpAddress): string {
  if (family === 4) return [24n, 16n, 8n, 0n].map((shift) => String((value >> shift) & 0xffn)).join('.')
  const groups = [112n, 96n, 80n, 64n, 48n, 32n, 16n, 0n].map((shift) =>
    ((value >> shift) & 0xffffn).toString(16),
  )
  // A URL shortens its address in the same way.
  return new URL(`http://[${groups.join(':')}]`).hostname.slice(1, -1)
}

/** Parses `10.0.1.0/24` or `fd00::/64`. Clears the host bits, as Go's `net.ParseCIDR` does. */
export function parseIpSubnet(text: string): IpSubnet | undefined {
  const match = /^([^/]+)\/(0|[1-9]\d{0,2})$/.exec(text)
  const address = parseIp(match?.[1] ?? '')
  const prefixLength = Number(match?.[2])
  if (address === undefined || prefixLength > getAddressBits(address.family)) return undefined
  return subnetAround(address, prefixLength)
}

/** Like `parseIpSubnet`, but reads a plain address as a subnet of one. */
export function parseIpOrSubnet(text: string): IpSubnet | undefined {
  const address = parseIp(text)
  return address ? subnetAround(address, getAddressBits(address.family)) : parseIpSubnet(text)
}

export function formatIpSubnet({ family, base, prefixLength }: IpSubnet): string {
  return `${formatIp({ family, value: base })}/${prefixLength}`
}

/** Returns the subnet with this prefix length that contains the address. */
export function subnetAround({ family, value }: IpAddress, prefixLength: number): IpSubnet {
  const hostBits = BigInt(getAddressBits(family) - prefixLength)
  return { family, base: (value >> hostBits) << hostBits, prefixLength }
}

/** The number of addresses in the subnet. */
export function countAddresses({ family, prefixLength }: IpSubnet): bigint {
  return 1n << BigInt(getAddressBits(family) - prefixLength)
}

export function getLastValue(subnet: IpSubnet): bigint {
  return subnet.base + countAddresses(subnet) - 1n
}

export function isInSubnet(subnet: IpSubnet, { family, value }: IpAddress): boolean {
  return family === subnet.family && value >= subnet.base && value <= getLastValue(subnet)
}

export function doSubnetsOverlap(a: IpSubnet, b: IpSubnet): boolean {
  return a.family === b.family && a.base <= getLastValue(b) && b.base <= getLastValue(a)
}

/** Whether all of `inner` is in `outer`. */
export function isSubnetWithin(outer: IpSubnet, inner: IpSubnet): boolean {
  return (
    inner.prefixLength >= outer.prefixLength && isInSubnet(outer, { family: inner.family, value: inner.base })
  )
}

/** Returns the fewest subnets that cover all of `subnet` except `addresses`. */
export function subnetsWithout(subnet: IpSubnet, addresses: readonly IpAddress[]): readonly IpSubnet[] {
  const last = getLastValue(subnet)
  const inside = addresses.filter(
    ({ family, value }) => family === subnet.family && value >= subnet.base && value <= last,
  )
  if (inside.length === 0) return [subnet]
  if (countAddresses(subnet) === 1n) return []
  const lower = { ...subnet, prefixLength: subnet.prefixLength + 1 }
  const upper = { ...lower, base: lower.base + countAddresses(lower) }
  return [...subnetsWithout(lower, inside), ...subnetsWithout(upper, inside)]
}

function getAddressBits(family: IpFamily): number {
  return family === 4 ? 32 : 128
}

function joinParts(parts: readonly bigint[], bits: bigint): bigint {
  return parts.reduce((value, part) => (value << bits) + part, 0n)
}

/** Parses the 16-bit groups on one side of `::`. A trailing IPv4 address counts as two groups. */
function parseGroups(side: string): readonly bigint[] {
  if (side === '') return []
  return side.split(':').flatMap((group) => {
    if (!group.includes('.')) return BigInt(`0x${group}`)
    const value = joinParts(group.split('.').map(BigInt), 8n)
    return [value >> 16n, value & 0xffffn]
  })
}

/** Strips the prefix length: `10.0.0.5/24` becomes `10.0.0.5`. */
export const withoutPrefix = (cidr: string): string => cidr.split('/')[0] ?? ''

/**
 * Returns the intersection of two lists of addresses and subnets. If one list lies entirely within the other, returns
 * that same array, preferably `first`.
 */
export function listCommonSubnets(first: readonly string[], second: readonly string[]): readonly string[] {
  // Two subnets overlap only if one contains the other, so the intersection needs no new subnets.
  const fromFirst = selectCovered(first, second)
  if (fromFirst.length === first.length) return first
  const fromSecond = selectCovered(second, first)
  if (fromSecond.length === second.length) return second
  return [...fromFirst, ...fromSecond]
}

/** Returns the addresses and subnets of `items` that lie within one of `ranges`. */
function selectCovered(items: readonly string[], ranges: readonly string[]): readonly string[] {
  const outerSubnets = ranges.map(parseIpOrSubnet).filter((subnet) => subnet !== undefined)
  return items.filter((item) => {
    const subnet = parseIpOrSubnet(item)
    return subnet !== undefined && outerSubnets.some((outer) => isSubnetWithin(outer, subnet))
  })
}

/** Ranges that the internet does not route: private, shared (as in Tailscale), loopback and link-local. */
const privateSubnets = [
  ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', '100.64.0.0/10', '127.0.0.0/8', '169.254.0.0/16'],
  ['fc00::/7', '::1/128', 'fe80::/10'],
].flat()

/** Whether `text` is an IP address outside the private ranges. */
export function isPublicAddress(text: string): boolean {
  const address = parseIp(text)
  if (address === undefined) return false
  return !privateSubnets.some((range) => {
    const subnet = parseIpSubnet(range)
    return subnet !== undefined && isInSubnet(subnet, address)
  })
}
