// Decodes the kernel's netfilter trace (`meta nftrace`) into the path that each test packet (probe) took through the
// host's firewall, so that `skep doctor` can name the rule that dropped it. tracer.ts installs the temporary nftables
// table that turns the trace on. This file does no I/O.
import {
  attributeIp,
  attributeText,
  decodeAttributes,
  type NetlinkMessage,
} from '../../dataplane/netlink/messages.js'

export const hooks = ['prerouting', 'input', 'forward', 'output', 'postrouting'] as const
export type Hook = (typeof hooks)[number]

/** The name of the trace table's chains that run after all others. A packet that reaches one has passed the host. */
export const lastChain = (hook: Hook): string => `after_${hook}`

/** The path of one packet through the host, with its headers as they were at the last hook. */
export interface PacketPath {
  hook: Hook
  /** Indexes of interfaces. 0 if the hook has none. */
  input: number
  output: number
  header: Header
  /** The names of the chains in which a rule matched or a policy applied. */
  readonly chains: string[]
  /** True if the packet got through the whole firewall, and so left the host or reached a local socket. */
  hasPassed: boolean
  /**
   * The nftables chain that dropped or rejected the packet. `handle` identifies the rule, and is absent if the chain's
   * policy dropped the packet.
   */
  drop?: { readonly family: string; readonly table: string; readonly chain: string; readonly handle?: number }
}

export interface Header {
  readonly source: string
  readonly destination: string
  readonly protocol: 'icmp' | 'tcp' | 'udp'
  /** The destination port. 0 for ICMP. */
  readonly port: number
  readonly bytes: number
  /** True for a reply to a probe, unless it is inside a tunnel's packet. */
  readonly isReply: boolean
}

const NFTA_TRACE = {
  TABLE: 1,
  CHAIN: 2,
  RULE_HANDLE: 3,
  VERDICT: 5,
  ID: 6,
  NETWORK_HEADER: 8,
  TRANSPORT_HEADER: 9,
  IIF: 10,
  OIF: 12,
  POLICY: 16,
}
const NFTA_VERDICT_CODE = 1
const NF_DROP = 0
const protocols: Readonly<Record<number, Header['protocol']>> = { 6: 'tcp', 17: 'udp' }
const families: Readonly<Record<number, string>> = { 1: 'inet', 2: 'ip', 5: 'netdev', 7: 'bridge', 10: 'ip6' }

/**
 * Returns the paths of the packets that a rule of `table` has traced, in the order in which they began.
 * @param mark the source port of the probe. A TCP or UDP packet to that port is the reply.
 */
export function decodePacketPaths(
  messages: readonly NetlinkMessage[],
  table: string,
  mark: number,
): PacketPath[] {
  const packetPaths: PacketPath[] = []
  const byId = new Map<number, PacketPath>()
  for (const { payload } of messages) {
    const attributes = decodeAttributes(payload, 4)
    const number = (type: number) => attributes.get(type)?.readUInt32BE(0)
    const location = {
      family: families[payload.readUInt8(0)] ?? '',
      table: attributeText(attributes.get(NFTA_TRACE.TABLE)),
      chain: attributeText(attributes.get(NFTA_TRACE.CHAIN)),
    }
    const id = number(NFTA_TRACE.ID) ?? 0
    const handle = attributes.get(NFTA_TRACE.RULE_HANDLE)?.readUInt32BE(4)
    const hook = hooks.find(
      (name) => location.table === table && [name, lastChain(name)].includes(location.chain),
    )
    const header = decodeHeader(attributes, mark)
    if (hook !== undefined && header !== undefined) {
      const now = { hook, header, input: number(NFTA_TRACE.IIF) ?? 0, output: number(NFTA_TRACE.OIF) ?? 0 }
      // A rule of the trace table has matched, which is where a packet's trace begins.
      if (handle !== undefined) {
        const packetPath = { ...now, chains: [], hasPassed: false }
        packetPaths.push(packetPath)
        byId.set(id, packetPath)
      }
      // A packet gets a new ID when a bridge passes it up to the host.
      const last = packetPaths.at(-1)
      if (!byId.has(id) && last?.hook === 'prerouting' && last.drop === undefined) byId.set(id, last)
      Object.assign(byId.get(id) ?? {}, now, { hasPassed: location.chain === lastChain(hook) })
    }
    const packetPath = byId.get(id)
    if (packetPath === undefined || location.table === table) continue
    packetPath.chains.push(location.chain)
    const verdict = attributes.get(NFTA_TRACE.VERDICT)
    const code = verdict && decodeAttributes(verdict).get(NFTA_VERDICT_CODE)?.readInt32BE(0)
    if (number(NFTA_TRACE.POLICY) === NF_DROP) packetPath.drop = location
    else if (code === NF_DROP && handle !== undefined) packetPath.drop = { ...location, handle }
  }
  return packetPaths
}

/** Parses the packet's headers in a trace message. Only the first message of each base chain has them. */
function decodeHeader(attributes: ReadonlyMap<number, Buffer>, mark: number): Header | undefined {
  const ip = attributes.get(NFTA_TRACE.NETWORK_HEADER)
  const transport = attributes.get(NFTA_TRACE.TRANSPORT_HEADER)
  if (ip === undefined || transport === undefined) return undefined
  const isIpv4 = ip.readUInt8(0) >> 4 === 4
  // The offset of the source address, which the destination address follows.
  const at = isIpv4 ? 12 : 8
  const size = isIpv4 ? 4 : 16
  const protocol = protocols[ip.readUInt8(isIpv4 ? 9 : 6)] ?? 'icmp'
  const echoRequest = isIpv4 ? 8 : 128
  const port = protocol === 'icmp' ? 0 : transport.readUInt16BE(2)
  return {
    source: attributeIp(ip.subarray(at, at + size)),
    destination: attributeIp(ip.subarray(at + size, at + 2 * size)),
    protocol,
    port,
    bytes: isIpv4 ? ip.readUInt16BE(2) : 40 + ip.readUInt16BE(4),
    isReply: protocol === 'icmp' ? transport.readUInt8(0) !== echoRequest : port === mark,
  }
}
