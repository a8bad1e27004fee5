import type { DataPathDescription } from './data-path.js'
import { formatIp, isInSubnet, parseIp, parseIpSubnet, subnetAround, type IpAddress } from './ip.js'
import { reservedSubnetIn } from './reserved-ranges.js'

/** A node reports its own addresses and keys, and other nodes give them to their kernels. These checks come in between. */

const subnets = (...texts: readonly string[]) => texts.flatMap((text) => parseIpSubnet(text) ?? [])
const mapped = subnets('::ffff:0:0/96')
const loopback = subnets('127.0.0.0/8', '::1/128')
/** Unspecified, multicast, IPv4-compatible, and link-local IPv6, which means nothing without an interface. */
const ofNoHost = subnets('0.0.0.0/8', '224.0.0.0/4', '::/96', 'fe80::/10', 'ff00::/8')

const isIn = (ranges: typeof mapped, address: IpAddress) => ranges.some((range) => isInSubnet(range, address))

/**
 * The one spelling of a host's address: `::ffff:10.0.0.1` → `10.0.0.1`, `FD00:0::1` → `fd00::1`.
 * @returns undefined if no host can have it. Loopback addresses pass, because a swarm of one node may use them.
 */
export function hostAddress(text: string): string | undefined {
  const parsed = parseIp(text)
  if (parsed === undefined) return undefined
  const address: IpAddress = isIn(mapped, parsed) ? { family: 4, value: parsed.value & 0xffffffffn } : parsed
  const isReserved = reservedSubnetIn(subnetAround(address, address.family === 4 ? 32 : 128)) !== undefined
  return isReserved || (isIn(ofNoHost, address) && !isIn(loopback, address)) ? undefined : formatIp(address)
}

/** Like `hostAddress`, but only for an address at which other hosts can reach it. */
export function peerAddress(text: string): string | undefined {
  const address = hostAddress(text)
  return address === '::1' || address?.startsWith('127.') === true ? undefined : address
}

/** The usable ones, each once. */
export function peerAddresses(texts: readonly string[]): readonly string[] {
  return [...new Set(texts.flatMap((text) => peerAddress(text) ?? []))]
}

/** The prime of Curve25519. Larger numbers are second spellings of smaller ones. */
const prime = 2n ** 255n - 19n
/** Points of low order: each shared secret with them is zero (RFC 7748, section 6.1). */
const lowOrder = [
  0n,
  1n,
  prime - 1n,
  325606250916557431795983626356110631294008115727848805560023387167927233504n,
  39382357235489614581723060781553021112529911719440698176882885853963445705823n,
]

/** Whether `text` is a usable WireGuard key in its one spelling. */
export function isPublicKey(text: string): boolean {
  const bytes = Buffer.from(text, 'base64')
  if (bytes.length !== 32 || bytes.toString('base64') !== text) return false
  const point = BigInt(`0x${bytes.reverse().toString('hex')}`)
  return point < prime && !lowOrder.includes(point)
}

/**
 * Cleans a node's description for the store. A node with an unusable address carries no overlay networks, and one with
 * unusable keys carries no encrypted ones.
 * @returns also `fault`, which says why the node has lost either.
 */
export function checkedDataPath(reported: DataPathDescription): {
  readonly dataPath: DataPathDescription
  readonly fault?: string
} {
  const addr = reported.addr === '' ? '' : hostAddress(reported.addr)
  if (addr === undefined) {
    const fault = `${reported.addr} cannot be the address of a node: join again with another --data-path-addr`
    return { dataPath: { addr: '', problem: fault }, fault }
  }
  const { otherAddrs, publicKeys, ...rest } = reported
  const dataPath = {
    ...rest,
    addr,
    ...(otherAddrs !== undefined && { otherAddrs: peerAddresses(otherAddrs) }),
  }
  if (publicKeys === undefined) return { dataPath }
  if (publicKeys.every(isPublicKey) && new Set(publicKeys).size === publicKeys.length)
    return { dataPath: { ...dataPath, publicKeys } }
  return { dataPath, fault: 'its WireGuard keys are invalid, so it cannot use encrypted networks' }
}
