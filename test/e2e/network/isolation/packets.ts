import { isIPv6 } from 'node:net'

export type Transport = 'tcp' | 'udp'

export interface Packet {
  readonly transport: Transport
  readonly source: string
  readonly sourcePort: number
  readonly address: string
  readonly port: number
  readonly payload: Buffer
}

/** The VXLAN ID and MAC address that decide where a node delivers the inner frame. */
export interface VxlanHeader {
  readonly vxlanId: number
  readonly mac: string
}

export const ethertypeOf = (address: string): number => (isIPv6(address) ? 0x86dd : 0x0800)

/** Builds an IP packet with valid checksums: a UDP datagram, or a TCP SYN with data. */
export function ipPacket({ transport, source, sourcePort, address, port, payload }: Packet): Buffer {
  const isTcp = transport === 'tcp'
  const protocol = isTcp ? 6 : 17
  const header = isTcp ? words(0, 1, 0, 0, 0x5002, 0xffff, 0, 0) : words(8 + payload.length, 0)
  const segment = Buffer.concat([words(sourcePort, port), header, payload])
  const addresses = Buffer.concat([bytesOf(source), bytesOf(address)])
  const sum = checksum(Buffer.concat([addresses, words(protocol, segment.length), segment]))
  segment.writeUInt16BE(sum, isTcp ? 16 : 6)
  const ttl = 64
  if (isIPv6(address)) {
    return Buffer.concat([words(0x6000, 0, segment.length, protocol * 256 + ttl), addresses, segment])
  }
  const ip = Buffer.concat([words(0x4500, 20 + segment.length, 0, 0, ttl * 256 + protocol, 0), addresses])
  ip.writeUInt16BE(checksum(ip), 10)
  return Buffer.concat([ip, segment])
}

/** Builds the UDP payload of a VXLAN datagram. */
export function vxlanFrame({ vxlanId, mac }: VxlanHeader, inner: Packet): Buffer {
  const header = words(0x0800, 0, 0, 0)
  header.writeUIntBE(vxlanId, 4, 3)
  const macs = Buffer.from(`${mac}:02:00:00:00:00:99`.replaceAll(':', ''), 'hex')
  return Buffer.concat([header, macs, words(ethertypeOf(inner.address)), ipPacket(inner)])
}

const words = (...values: readonly number[]) => Buffer.from(Uint16Array.from(values).buffer).swap16()

function bytesOf(address: string): Buffer {
  if (!isIPv6(address)) return Buffer.from(address.split('.').map(Number))
  const [head = [], tail = []] = address.split('::').map((part) => part.split(':').filter(Boolean))
  const groups = [...head, ...Array<string>(8 - head.length - tail.length).fill('0'), ...tail]
  return words(...groups.map((group) => parseInt(group, 16)))
}

function checksum(data: Buffer): number {
  let sum = 0
  for (let at = 0; at < data.length; at += 2) sum += (data[at] ?? 0) * 256 + (data[at + 1] ?? 0)
  // Returns the one's complement checksum. It is never 0, which UDP reserves for "no checksum".
  return 0xffff - (sum % 0xffff)
}
