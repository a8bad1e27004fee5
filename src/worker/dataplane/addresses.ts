import { badRequest } from '../../model/errors.js'
import { formatIp, formatIpSubnet, parseIp, parseIpSubnet, countAddresses } from '../../model/networks/ip.js'
import { reservedPrefix6 as prefix6 } from '../../model/networks/reserved-ranges.js'

/**
 * The internal addresses that Skep uses for traffic between nodes (the data path). A node's addresses are computed from
 * its `index`, the number that the managers assign to it. The IPv4 ranges are in 240.0.0.0/4, which Linux routes
 * normally but user networks cannot use. The IPv6 ranges share one unique local (ULA) prefix.
 */

export const loopbackSubnet = '127.0.0.0/8'

/** The address of the DNS server inside every container, as in Docker. */
export const resolverAddress = '127.0.0.11'

/** Linux switches IPv6 off on a device with a smaller MTU. */
export const minIpv6Mtu = 1280

/** Returns the IPv4 address at `offset` in a /8 block. For example, `offsetAddress(240, 5)` is `240.0.0.5`. */
const offsetAddress = (first: number, offset: number): string =>
  formatIp({ family: 4, value: BigInt(first * 2 ** 24 + offset) })

/**
 * A node's address on the data path. It is the next hop of routes to that node, and the source of connections that the
 * node itself opens to the routing mesh.
 */
export const nodeAddress = (index: number): string => offsetAddress(240, index)
export const nodeAddress6 = (index: number): string => `${prefix6}::${index.toString(16)}`
/** The subnet of all nodes' addresses on the data path. */
export const nodeSubnet = '240.0.0.0/16'
export const nodeSubnet6 = `${prefix6}::/112`

/**
 * The internal address at which the routing mesh reaches a task with published ports.
 * @param offset the position of the task's ingress address within the ingress subnet. Must be below 2^24.
 */
export const taskAddress = (offset: number): string => offsetAddress(241, offset)
export const taskAddress6 = (offset: number): string =>
  `${prefix6}:1::${Math.floor(offset / 65536).toString(16)}:${(offset % 65536).toString(16)}`
/** The subnet that contains every `taskAddress`, the internal addresses of tasks with published ports. */
export const taskSubnet = '241.0.0.0/8'
export const taskSubnet6 = `${prefix6}:1::/64`

/** Stands for a network's gateway address, in a packet on its way to the host. See `plan/host-access-rules.ts`. */
export const hostAlias = '242.0.0.1'

/** The TCP port that peers probe. Each node refuses connections to it, which proves that it is reachable. */
export const probePort = 9

/** The host's WireGuard device. */
export const tunnelDevice = 'skwg0'

/** The subnet of all nodes' addresses inside the WireGuard tunnel. */
export const tunnelSubnet = '243.0.0.0/16'

/** A node's address inside the WireGuard tunnel that carries encrypted networks. */
export const tunnelAddress = (index: number): string => offsetAddress(243, index)

export const isTunnelAddress = (address: string): boolean => address.startsWith('243.0.')

/** The address ranges of the routing mesh. They exist only in the gateway namespace. */
export const meshSubnets = [nodeSubnet, taskSubnet]
export const meshSubnets6 = [`${prefix6}::/48`]

/** The MAC address of a node's VXLAN devices. */
export const nodeMac = (index: number): string =>
  `02:53:00:00:${hexByte(Math.floor(index / 256))}:${hexByte(index % 256)}`

const hexByte = (byte: number): string => byte.toString(16).padStart(2, '0')

export const isIpv6 = (address: string): boolean => address.includes(':')

/** Appends the prefix length of a single host: `/32` or `/128`. */
export const hostPrefix = (address: string): string => `${address}/${isIpv6(address) ? 128 : 32}`

/** Whether the address is the wildcard that matches every address of its family. */
export const isWildcard = (address: string): boolean => address === '0.0.0.0' || address === '::'

/** Returns the two halves of a subnet. Routes to them override the kernel's own route to the whole subnet. */
export function splitSubnet(text: string): readonly string[] {
  const subnet = parseIpSubnet(text)
  if (subnet === undefined) return []
  const lower = { ...subnet, prefixLength: subnet.prefixLength + 1 }
  return [lower, { ...lower, base: lower.base + countAddresses(lower) }].map(formatIpSubnet)
}

/** Returns the MAC address that Docker derives from an IPv4 address. */
export function deriveMac(address: string): string {
  if (parseIp(address)?.family !== 4) {
    throw badRequest(`${address} is not an IPv4 address`)
  }
  const bytes = address.split('.').map((byte) => Number(byte).toString(16).padStart(2, '0'))
  return ['02', '42', ...bytes].join(':')
}

/** Whether two sockets at these addresses cannot have the same port. `*` means both families. */
export function addressesOverlap(a: string, b: string): boolean {
  if (a === '*' || b === '*' || a === b) return true
  return isIpv6(a) === isIpv6(b) && (isWildcard(a) || isWildcard(b))
}
