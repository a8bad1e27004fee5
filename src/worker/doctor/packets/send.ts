// Sends one test packet of `skep doctor` from any network namespace, and waits for the reply. It calls libc directly,
// because Node.js supports neither raw sockets nor namespaces.
import { closeSync } from 'node:fs'
import { sleep, type Env } from '../../../env/env.js'
import { libc, SystemCallError } from '../../../env/libc.js'
import { isIpv6 } from '../../dataplane/addresses.js'
import { AF_INET, AF_INET6 } from '../../dataplane/netlink/constants.js'
import { socketAddress } from '../../dataplane/netlink/messages.js'

/** A packet that asks for a reply: a ping, the start of a TCP connection, or a datagram. */
export interface Packet {
  /** The path of the network namespace that sends it. Absent for the host's. */
  readonly namespace?: string | undefined
  readonly protocol: 'icmp' | 'tcp' | 'udp'
  readonly address: string
  readonly port?: number
  /** The size of a ping. `full` is the largest that the sender would not fragment. Default: a small one. */
  readonly bytes?: number | 'full'
  /** Makes a ping expire after this many hops. That router's ICMP error counts as the reply. */
  readonly hops?: number
}

export interface PacketReply {
  /** `answered`, `lost`, or the code of the error, such as `ECONNREFUSED`. */
  readonly outcome: string
  /** The size of the last ping that was sent. */
  readonly bytes: number
}

export const smallBytes = 64

const NONBLOCK_CLOEXEC = 0x800 | 0x8_0000
const socketTypes = { tcp: 1, udp: 2, icmp: 3 }
const SOL_SOCKET = 1
const SO_REUSEADDR = 2
const IP_PMTUDISC_DO = 2
/** Linux's socket option numbers and the ICMP types, for each IP version. */
const ipv4 = {
  domain: AF_INET,
  any: '0.0.0.0',
  headerBytes: 20,
  options: { level: 0, hops: 2, discoverMtu: 10, mtu: 14 },
  icmp: { protocol: 1, echo: 8, echoReply: 0, timeExceeded: 11 },
}
const ipv6: typeof ipv4 = {
  domain: AF_INET6,
  any: '::',
  headerBytes: 40,
  options: { level: 41, hops: 16, discoverMtu: 23, mtu: 24 },
  icmp: { protocol: 58, echo: 128, echoReply: 129, timeExceeded: 3 },
}
const getFamily = ({ address }: Packet) => (isIpv6(address) ? ipv6 : ipv4)
/** The size of what `socketAddress` returns. */
const addressBytes = 28
const pollMs = 25
/** The packet is sent again after this many polls. */
const resendPolls = 16

/**
 * Resends a packet until a reply arrives. It counts polls instead of time, so a busy process does not miss a reply.
 * @param mark the number that identifies this packet and its reply: the ID of a ping, or else the source port.
 * @throws if the namespace is gone.
 */
export async function sendPacket(
  env: Env,
  packet: Packet,
  mark: number,
  waitMs: number,
): Promise<PacketReply> {
  const { domain, icmp } = getFamily(packet)
  const type = socketTypes[packet.protocol] | NONBLOCK_CLOEXEC
  const fd = libc.inNamespace(packet.namespace, () =>
    libc.socket(domain, type, packet.protocol === 'icmp' ? icmp.protocol : 0),
  )
  let bytes = 0
  try {
    prepare(fd, packet, mark)
    for (let poll = 0; poll <= waitMs / pollMs; poll++) {
      if (poll > 0) await sleep(env, pollMs)
      // The size falls when a router reports a smaller MTU.
      const size = packet.bytes === 'full' ? readMtu(fd, packet) : (packet.bytes ?? smallBytes)
      const isDue = poll % resendPolls === 0 || size !== bytes
      bytes = size
      if (isDue && packet.protocol !== 'tcp') transmit(fd, packet, buildPing(packet, mark, bytes))
      if (hasReply(fd, packet, mark, bytes)) return { outcome: 'answered', bytes }
    }
    return { outcome: 'lost', bytes }
  } catch (error) {
    if (error instanceof SystemCallError) return { outcome: error.code, bytes }
    throw error
  } finally {
    closeSync(fd)
  }
}

function prepare(fd: number, packet: Packet, mark: number): void {
  const set = (level: number, option: number, value: number) =>
    libc.setsockopt(fd, level, option, Int32Array.of(value), 4)
  const { any, options } = getFamily(packet)
  set(options.level, options.discoverMtu, IP_PMTUDISC_DO)
  set(SOL_SOCKET, SO_REUSEADDR, 1)
  if (packet.protocol !== 'icmp') libc.bind(fd, socketAddress(any, mark), addressBytes)
  // A connected socket would not receive the router's error.
  if (packet.hops !== undefined) set(options.level, options.hops, packet.hops)
  else if (packet.protocol !== 'tcp')
    libc.connect(fd, socketAddress(packet.address, packet.port), addressBytes)
}

function readMtu(fd: number, packet: Packet): number {
  const { level, mtu } = getFamily(packet).options
  const value = new Int32Array(1)
  libc.getsockopt(fd, level, mtu, value, Int32Array.of(4))
  return value[0] ?? 0
}

function transmit(fd: number, packet: Packet, payload: Buffer): void {
  libc.sendto(fd, payload, payload.length, 0, socketAddress(packet.address, packet.port), addressBytes)
}

function hasReply(fd: number, packet: Packet, mark: number, bytes: number): boolean {
  if (packet.protocol === 'tcp')
    return libc.connect(fd, socketAddress(packet.address, packet.port), addressBytes) === 0
  const received = Buffer.alloc(128)
  while (libc.recv(fd, received, received.length, 0) > 0) {
    if (packet.protocol === 'udp' || isReplyToPing(received, packet, mark, bytes)) return true
  }
  return false
}

/** Whether a packet from a raw socket is the reply to a ping, or says that the ping has expired. */
function isReplyToPing(received: Buffer, packet: Packet, mark: number, bytes: number): boolean {
  const { headerBytes, icmp } = getFamily(packet)
  // Only IPv4 sockets receive the IP header.
  const message = isIpv6(packet.address) ? received : received.subarray(headerBytes)
  const quoted = message.subarray(8 + headerBytes)
  if (message[0] === icmp.timeExceeded) return quoted.readUInt16BE(4) === mark
  // Pings of several sizes run at once, and their random marks can be equal.
  return (
    message[0] === icmp.echoReply && message.readUInt16BE(4) === mark && message.readUInt16BE(6) === bytes
  )
}

/** Returns an ICMP echo request whose IP packet is `bytes` long. `bytes` is also its sequence number. */
function buildPing(packet: Packet, mark: number, bytes: number): Buffer {
  const { headerBytes, icmp } = getFamily(packet)
  const message = Buffer.alloc(bytes - headerBytes)
  message[0] = icmp.echo
  message.writeUInt16BE(mark, 4)
  message.writeUInt16BE(bytes, 6)
  const sum = (icmp.echo << 8) + mark + bytes
  // For IPv6, the kernel replaces this checksum.
  message.writeUInt16BE(~((sum & 0xffff) + (sum >> 16)) & 0xffff, 2)
  return message
}
