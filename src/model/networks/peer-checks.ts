import type { DataPathDescription } from './data-path.js'
import { formatIp, isInSubnet, parseIp, parseIpSubnet, subnetAround, type IpAddress } from './ip.js'
import { findReservedSubnet } from './reserved-ranges.js'

/** Validates the addresses and keys that a node reports, before other nodes pass them to their kernels. */

const parseSubnets = (...texts: readonly string[]) => texts.flatMap((text) => parseIpSubnet(text) ?? [])
const mapped = parseSubnets('::ffff:0:0/96')
const loopback = parseSubnets('127.0.0.0/8', '::1/128')
/** Ranges that cannot identify a host: unspecified, multicast, IPv4-compatible, and link-local IPv6. */
const nonHostRanges = parseSubnets('0.0.0.0/8', '224.0.0.0/4', '::/96', 'fe80::/10', 'ff00::/8')

const isInRanges = (ranges: typeof mapped, address: IpAddress) =>
  ranges.some((range) => isInSubnet(range, address))

/**
 * Normalizes a host address: `::ffff:10.0.0.1` → `10.0.0.1`, `FD00:0::1` → `fd00::1`. Loopback addresses are accepted,
 * because a single-node swarm may use them.
 * @returns undefined if `text` is not a valid address for a host.
 */
export function hostAddress(text: string): string | undefined {
  const parsed = parseIp(text)
  if (parsed === undefined) return undefined
  let address = parsed
  if (isInRanges(mapped, parsed)) address = { family: 4, value: parsed.value & 0xffffffffn }
  const singleHost = subnetAround(address, address.family === 4 ? 32 : 128)
  if (findReservedSubnet(singleHost) !== undefined) return undefined
  if (isInRanges(nonHostRanges, address) && !isInRanges(loopback, address)) return undefined
  return formatIp(address)
}

/** Normalizes an address like `hostAddress`, but also rejects loopback addresses, which other hosts cannot reach. */
export function peerAddress(text: string): string | undefined {
  const address = hostAddress(text)
  const isLoopback = address === '::1' || address?.startsWith('127.') === true
  return isLoopback ? undefined : address
}

/** The prime of Curve25519. A key at or above it is a non-canonical encoding of a smaller one. */
const prime = 2n ** 255n - 19n
/** Low-order Curve25519 points. As public keys, they always yield an all-zero shared secret (RFC 7748, section 6.1). */
const lowOrder = [
  0n,
  1n,
  prime - 1n,
  325606250916557431795983626356110631294008115727848805560023387167927233504n,
  39382357235489614581723060781553021112529911719440698176882885853963445705823n,
]

/** Whether `text` is a usable WireGuard public key in canonical encoding. */
export function isPublicKey(text: string): boolean {
  const bytes = Buffer.from(text, 'base64')
  if (bytes.length !== 32 || bytes.toString('base64') !== text) return false
  const point = BigInt(`0x${bytes.reverse().toString('hex')}`)
  return point < prime && !lowOrder.includes(point)
}

/**
 * Sanitizes the data path address and WireGuard key that a node reports, before they are stored. With an invalid
 * address, the node cannot use overlay networks. With an invalid key, it cannot use encrypted ones.
 * @returns the sanitized description and, in those two cases, an error message in `fault`.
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
  const { publicKey, ...rest } = reported
  const dataPath = { ...rest, addr }
  if (publicKey === undefined) return { dataPath }
  if (isPublicKey(publicKey)) return { dataPath: { ...dataPath, publicKey } }
  return { dataPath, fault: 'its WireGuard key is invalid, so it cannot use encrypted networks' }
}
