import { formatIp } from '../../model/ip.js'
import { reservedPrefix6 as prefix6 } from '../../model/reserved-ranges.js'

/**
 * Addresses that Skep uses between the nodes and towards containers. They lie in 240.0.0.0/4, which Linux routes like
 * any other range but which no network of a user can have, and in one unique local IPv6 prefix.
 */

/** Gateway legs of the containers of one node: the same range on each. */
export const gatewaySubnet = '242.0.0.0/16'
export const gatewayAddress = '242.0.0.1'
export const gatewaySubnet6 = `${prefix6}:2::/64`
export const gatewayAddress6 = `${prefix6}:2::1`

export const loopbackSubnet = '127.0.0.0/8'

/** The name server inside every container, as in Docker. */
export const resolverAddress = '127.0.0.11'

/** The usual subnet of Docker's `docker_gwbridge`, and the host's address in it. Many monitoring stacks name that address. */
export const dockerGatewaySubnet = '172.18.0.0/16'
export const dockerGateway = '172.18.0.1'

/** Address number `offset` of `<first>.0.0.0/8`. */
const addressIn = (first: number, offset: number): string =>
  formatIp({ family: 4, value: BigInt(first * 2 ** 24 + offset) })

/** A node on the data path: next hop of routes, source of connections that a node itself opens to the mesh. */
export const nodeAddress = (index: number): string => addressIn(240, index)
export const nodeAddress6 = (index: number): string => `${prefix6}::${index.toString(16)}`
/** All of these. */
export const nodeSubnet = '240.0.0.0/16'
export const nodeSubnet6 = `${prefix6}::/112`

/**
 * A published task on the data path.
 * @param offset of its address in the ingress network's subnet, below 2^24.
 */
export const taskAddress = (offset: number): string => addressIn(241, offset)
export const taskAddress6 = (offset: number): string =>
  `${prefix6}:1::${Math.floor(offset / 65536).toString(16)}:${(offset % 65536).toString(16)}`
/** All of these. */
export const taskSubnet = '241.0.0.0/8'

/** TCP port of `nodeAddress` at which each node refuses connections, to show that it can be reached. */
export const probePort = 9

/** All nodes inside the WireGuard tunnel. */
export const tunnelSubnet = '243.0.0.0/16'

/** A node inside the WireGuard tunnel that carries encrypted networks. */
export const tunnelAddress = (index: number): string => addressIn(243, index)

/** The ranges above. They must appear only on Skep's own interfaces. */
export const ownSubnets = [nodeSubnet, taskSubnet, gatewaySubnet, tunnelSubnet]
export const ownSubnets6 = [`${prefix6}::/48`]

/** Hardware address of a node's VXLAN devices. */
export const nodeMac = (index: number): string =>
  `02:53:00:00:${hexByte(Math.floor(index / 256))}:${hexByte(index % 256)}`

const hexByte = (byte: number): string => byte.toString(16).padStart(2, '0')

export const isIpv6 = (address: string): boolean => address.includes(':')

/** An address with the prefix that covers it alone. */
export const hostPrefix = (address: string): string => `${address}/${isIpv6(address) ? 128 : 32}`

/** Whether the address stands for all of its family. */
export const isWildcard = (address: string): boolean => address === '0.0.0.0' || address === '::'
