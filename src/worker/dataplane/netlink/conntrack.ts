// Encodes and decodes the netlink messages that list and delete entries of conntrack, the kernel's connection tracking
// table. The constants are from linux/netfilter/nfnetlink_conntrack.h.
import { NLM_F_DUMP } from './constants.js'
import { attributeAt, attributeIp, type NetlinkMessage, type NetlinkRequest } from './messages.js'

export interface SocketEnd {
  /** An IP address. IPv6 is in its canonical, shortest form. */
  readonly address: string
  readonly port: number
}

/** The source and destination of a packet. */
export interface Tuple {
  readonly from: SocketEnd
  readonly to: SocketEnd
}

/** A conntrack entry of a protocol that Skep forwards. */
export interface ConntrackEntry {
  readonly protocol: 'tcp' | 'udp' | 'sctp'
  /** The TCP state. Undefined for other protocols, and for states that do not matter to Skep. */
  readonly state: 'SYN_SENT' | 'ESTABLISHED' | 'TIME_WAIT' | undefined
  /** The client's packets, before any translation. */
  readonly original: Tuple
  /** The server's packets, before any translation. */
  readonly reply: Tuple
  readonly mark: number
  /** Whether the original direction has a conntrack zone of its own. */
  readonly hasZone: boolean
  /** The entry as the kernel has listed it. */
  readonly payload: Buffer
}

const IPCTNL_MSG_CT = { GET: 0x101, DELETE: 0x102 }
const CTA = { TUPLE_ORIG: 1, TUPLE_REPLY: 2, PROTOINFO: 4, MARK: 8 }
const CTA_TUPLE = { IP: 1, PROTO: 2, ZONE: 3 }
const CTA_IP = { V4_SRC: 1, V4_DST: 2, V6_SRC: 3, V6_DST: 4 }
const CTA_PROTO = { NUM: 1, SRC_PORT: 2, DST_PORT: 3 }
const CTA_PROTOINFO = { TCP: 1, TCP_STATE: 1 }
const nfgenmsgBytes = 4

const protocols: Record<number, ConntrackEntry['protocol']> = { 6: 'tcp', 17: 'udp', 132: 'sctp' }
const tcpStates: Record<number, ConntrackEntry['state']> = { 1: 'SYN_SENT', 3: 'ESTABLISHED', 7: 'TIME_WAIT' }

/** Lists the entries of both IP families. */
export const listConnections: NetlinkRequest = {
  type: IPCTNL_MSG_CT.GET,
  flags: NLM_F_DUMP,
  payload: Buffer.alloc(nfgenmsgBytes),
}

/** Encodes the deletion of a listed entry. The kernel finds it by tuple, zone and ID, even if its state has changed. */
export function deleteConnection({ payload }: ConntrackEntry): NetlinkRequest {
  return { type: IPCTNL_MSG_CT.DELETE, flags: 0, payload }
}

/** Decodes a listed entry. Returns undefined for other protocols, such as ICMP. */
export function decodeConnection({ payload }: NetlinkMessage): ConntrackEntry | undefined {
  const attributes = payload.subarray(nfgenmsgBytes)
  const read = (...path: number[]) => attributeAt(attributes, path)
  const protocol = protocols[read(CTA.TUPLE_ORIG, CTA_TUPLE.PROTO, CTA_PROTO.NUM)?.[0] ?? 0]
  if (protocol === undefined) return undefined
  const decodeEndpoint = (tuple: number, ipv4: number, ipv6: number, port: number) => ({
    address: attributeIp(read(tuple, CTA_TUPLE.IP, ipv4) ?? read(tuple, CTA_TUPLE.IP, ipv6)),
    port: read(tuple, CTA_TUPLE.PROTO, port)?.readUInt16BE() ?? 0,
  })
  const decodeTuple = (tuple: number) => ({
    from: decodeEndpoint(tuple, CTA_IP.V4_SRC, CTA_IP.V6_SRC, CTA_PROTO.SRC_PORT),
    to: decodeEndpoint(tuple, CTA_IP.V4_DST, CTA_IP.V6_DST, CTA_PROTO.DST_PORT),
  })
  return {
    protocol,
    state: tcpStates[read(CTA.PROTOINFO, CTA_PROTOINFO.TCP, CTA_PROTOINFO.TCP_STATE)?.[0] ?? 0],
    original: decodeTuple(CTA.TUPLE_ORIG),
    reply: decodeTuple(CTA.TUPLE_REPLY),
    mark: read(CTA.MARK)?.readUInt32BE() ?? 0,
    hasZone: read(CTA.TUPLE_ORIG, CTA_TUPLE.ZONE) !== undefined,
    payload,
  }
}
