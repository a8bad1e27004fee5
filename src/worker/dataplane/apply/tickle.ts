import type { Tuple } from '../netlink/conntrack.js'
import { ipBytes } from '../netlink/messages.js'

/**
 * The first step in resetting an idle TCP connection whose other end is gone: a forged packet that makes the idle end
 * `to` send an ACK. A reset is valid only with the right sequence number, which that ACK reveals. The term is from
 * Samba's CTDB.
 */
export type Tickle = Tuple

const IPPROTO_TCP = 6
const hopLimit = 64
const tcpBytes = 20
const SYN_ACK = 0x12

/**
 * Returns the IP packet of a tickle. It is a SYN-ACK, which TCP acknowledges regardless of its sequence number (RFC
 * 5961, section 4). Unlike a stray ACK, it also passes conntrack on its way to a client.
 */
export function ticklePacket({ from, to }: Tickle): Buffer {
  const addresses = Buffer.concat([ipBytes(from.address), ipBytes(to.address)])
  const tcp = Buffer.alloc(tcpBytes)
  tcp.writeUInt16BE(from.port, 0)
  tcp.writeUInt16BE(to.port, 2)
  tcp.set([(tcpBytes / 4) << 4, SYN_ACK], 12)
  tcp.writeUInt16BE(checksum(Buffer.concat([addresses, Buffer.of(0, IPPROTO_TCP, 0, tcpBytes), tcp])), 16)
  // The kernel fills in the length and the checksum of an IPv4 header.
  const header =
    addresses.length === 8
      ? Buffer.of(0x45, 0, 0, 0, 0, 0, 0, 0, hopLimit, IPPROTO_TCP, 0, 0)
      : Buffer.of(0x60, 0, 0, 0, 0, tcpBytes, IPPROTO_TCP, hopLimit)
  return Buffer.concat([header, addresses, tcp])
}

/** The Internet checksum (RFC 1071) of an even number of bytes. */
function checksum(bytes: Buffer): number {
  let sum = 0
  for (let at = 0; at < bytes.length; at += 2) sum += bytes.readUInt16BE(at)
  return 0xffff - (sum % 0xffff || 0xffff)
}
