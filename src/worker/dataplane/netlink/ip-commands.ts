import { parseIp } from '../../../model/ip.js'
import {
  AF_BRIDGE,
  AF_INET,
  AF_INET6,
  IFA,
  IFF_UP,
  ifinfomsgBytes,
  IFLA,
  IFLA_VXLAN,
  NDA,
  NUD,
  RT_SCOPE,
  RT_TABLE_MAIN,
  RTA,
  RTM_DELLINK,
  RTM_GETLINK,
  RTM_NEWLINK,
} from './constants.js'
import { encodeAttribute as attribute, type NetlinkRequest } from './messages.js'

/** Translates the `ip` and `bridge` commands that skepd uses most into the equivalent netlink requests. */

const types = {
  addr: { replace: 20, del: 21 },
  route: { replace: 24, del: 25 },
  neigh: { replace: 28, del: 29 },
} as const
const NLM_F_CREATE_REPLACE = 0x400 | 0x100
const NLM_F_CREATE_EXCL = 0x400 | 0x200

const VETH_INFO_PEER = 1
const RTN_UNICAST = 1
const RTNH_F_ONLINK = 4
const NTF_SELF = 2

/** Values that a netlink request needs, but that must first be looked up in the kernel. */
export interface KernelNumbers {
  /** The interface index of `IpCommand.device`. */
  readonly index: number
  /** Returns a file descriptor for the namespace with this name. */
  readonly namespaceFd: (name: string) => number
}

export interface IpCommand {
  /** The device whose index the request needs. */
  readonly device?: string | undefined
  /**
   * Encodes the command.
   * @throws {RangeError} if an address is malformed.
   */
  readonly request: (numbers: KernelNumbers) => NetlinkRequest
}

type Words = Readonly<Record<string, string | undefined>>

const mac = '[0-9a-f]{2}(?::[0-9a-f]{2}){5}'
const prefix = String.raw`(?<address>[\da-f.:]+)/(?<length>\d+)`
const verb = '(?<verb>replace|del)'
const device = String.raw`dev (?<device>\S+)`
const form = (...parts: readonly string[]) => new RegExp(`^${parts.join('')}$`)
const end = (side: string) =>
  String.raw`name (?<name${side}>\S+)(?: mtu (?<mtu${side}>\d+))?(?: netns (?<netns${side}>\S+))?`
const newLink = String.raw`link add (?<name>\S+)(?: netns (?<netns>\S+))?`

const forms: readonly (readonly [RegExp, (words: Words, numbers: KernelNumbers) => NetlinkRequest])[] = [
  [form(String.raw`link set (?<name>\S+) (?:(?<up>up)|mtu (?<mtu>\d+))`), setLink],
  [form(`link add ${end('')} (?<up>up) type veth peer ${end('Peer')}`), addVeth],
  [form(`${newLink} type bridge`), (words, numbers) => addLink(words, numbers, 'bridge', [])],
  [
    form(
      `${newLink} address (?<mac>${mac}) type vxlan`,
      String.raw` id (?<id>\d+) dstport (?<port>\d+) local (?<address>[\da-f.:]+) nolearning`,
    ),
    addVxlan,
  ],
  [form(`addr ${verb} ${prefix} ${device}(?<nodad> nodad)?`), changeAddress],
  [
    form(
      String.raw`route ${verb} ${prefix} table (?<table>main|\d+)(?: via (?<via>\S+))? ${device}`,
      String.raw`(?<onlink> onlink)?(?: proto (?<protocol>\d+))?`,
    ),
    changeRoute,
  ],
  [
    form(String.raw`neigh ${verb} (?<address>\S+) ${device}(?: lladdr (?<mac>${mac}) nud permanent)?`),
    changeNeighbour,
  ],
  [
    form(
      String.raw`(?<fdb>fdb) ${verb} (?<mac>${mac}) ${device}(?: dst (?<address>\S+))? self(?: permanent)?`,
    ),
    changeNeighbour,
  ],
]

/** Translates an `ip` or `bridge` command line to netlink. Returns undefined if there is no translation for it. */
export function parseIpCommand(line: string): IpCommand | undefined {
  for (const [pattern, encode] of forms) {
    const words = pattern.exec(line)?.groups
    if (words !== undefined) return { device: words['device'], request: (numbers) => encode(words, numbers) }
  }
  return undefined
}

export const getLink = (name: string): NetlinkRequest => ({
  type: RTM_GETLINK,
  flags: 0,
  payload: link({ name }),
})
export const deleteLink = (name: string): NetlinkRequest => ({ ...getLink(name), type: RTM_DELLINK })

function link({ name = '', up, mtu, mac }: Words, namespaceFd?: number): Buffer {
  const header = Buffer.alloc(ifinfomsgBytes)
  // Sets IFF_UP in both `ifi_flags` and `ifi_change`, the mask of the flags to change.
  if (up !== undefined) for (const at of [8, 12]) header.writeUInt32LE(IFF_UP, at)
  return Buffer.concat([
    header,
    attribute(IFLA.IFNAME, name),
    ...(mtu === undefined ? [] : [attribute(IFLA.MTU, Number(mtu))]),
    ...(mac === undefined ? [] : [attribute(IFLA.ADDRESS, macBytes(mac))]),
    ...(namespaceFd === undefined ? [] : [attribute(IFLA.NET_NS_FD, namespaceFd)]),
  ])
}

function placedLink(words: Words, { namespaceFd }: KernelNumbers): Buffer {
  const { netns } = words
  return link(words, netns === undefined ? undefined : namespaceFd(netns))
}

function setLink(words: Words): NetlinkRequest {
  return { type: RTM_NEWLINK, flags: 0, payload: link(words) }
}

function addLink(
  words: Words,
  numbers: KernelNumbers,
  kind: string,
  data: readonly Buffer[],
): NetlinkRequest {
  const info = [
    attribute(IFLA.INFO_KIND, kind),
    ...(data.length > 0 ? [attribute(IFLA.INFO_DATA, data)] : []),
  ]
  const payload = Buffer.concat([placedLink(words, numbers), attribute(IFLA.LINKINFO, info)])
  return { type: RTM_NEWLINK, flags: NLM_F_CREATE_EXCL, payload }
}

function addVeth(words: Words, numbers: KernelNumbers): NetlinkRequest {
  const { namePeer: name, mtuPeer: mtu, netnsPeer: netns } = words
  return addLink(words, numbers, 'veth', [
    attribute(VETH_INFO_PEER, placedLink({ name, mtu, netns }, numbers)),
  ])
}

function addVxlan(words: Words, numbers: KernelNumbers): NetlinkRequest {
  const { id, port, address } = words
  const local = ipBytes(address)
  const portBytes = Buffer.alloc(2)
  portBytes.writeUInt16BE(Number(port))
  return addLink(words, numbers, 'vxlan', [
    attribute(IFLA_VXLAN.ID, Number(id)),
    attribute(familyOf(local) === AF_INET ? IFLA_VXLAN.LOCAL : IFLA_VXLAN.LOCAL6, local),
    attribute(IFLA_VXLAN.LEARNING, Buffer.of(0)),
    attribute(IFLA_VXLAN.PORT, portBytes),
  ])
}

function changeAddress({ verb, address, length, nodad }: Words, { index }: KernelNumbers): NetlinkRequest {
  const bytes = ipBytes(address)
  return change('addr', verb, [
    Buffer.of(familyOf(bytes), Number(length), nodad === undefined ? 0 : IFA.F_NODAD, RT_SCOPE.UNIVERSE),
    uint32(index),
    attribute(IFA.LOCAL, bytes),
    attribute(IFA.ADDRESS, bytes),
  ])
}

function changeRoute(words: Words, { index }: KernelNumbers): NetlinkRequest {
  const { verb, address, length, table, via, onlink, protocol = '0' } = words
  const bytes = ipBytes(address)
  const family = familyOf(bytes)
  const scope4 = verb === 'del' ? RT_SCOPE.NOWHERE : via === undefined ? RT_SCOPE.LINK : RT_SCOPE.UNIVERSE
  const scope = family === AF_INET ? scope4 : RT_SCOPE.UNIVERSE
  return change('route', verb, [
    Buffer.of(family, Number(length), 0, 0, 0, Number(protocol), scope, RTN_UNICAST),
    uint32(onlink === undefined ? 0 : RTNH_F_ONLINK),
    attribute(RTA.DST, bytes),
    attribute(RTA.TABLE, table === 'main' ? RT_TABLE_MAIN : Number(table)),
    attribute(RTA.OIF, index),
    ...(via === undefined ? [] : [attribute(RTA.GATEWAY, ipBytes(via))]),
  ])
}

function changeNeighbour({ fdb, verb, address, mac }: Words, { index }: KernelNumbers): NetlinkRequest {
  const isFdb = fdb !== undefined
  return change('neigh', verb, [
    uint32(isFdb ? AF_BRIDGE : familyOf(ipBytes(address))),
    uint32(index),
    isFdb ? Buffer.of(NUD.NOARP | NUD.PERMANENT, 0, NTF_SELF, 0) : uint32(NUD.PERMANENT),
    ...(address === undefined ? [] : [attribute(NDA.DST, ipBytes(address))]),
    ...(mac === undefined ? [] : [attribute(NDA.LLADDR, macBytes(mac))]),
  ])
}

function change(
  object: keyof typeof types,
  verb: string | undefined,
  parts: readonly Buffer[],
): NetlinkRequest {
  const payload = Buffer.concat(parts)
  return verb === 'del'
    ? { type: types[object].del, flags: 0, payload }
    : { type: types[object].replace, flags: NLM_F_CREATE_REPLACE, payload }
}

function ipBytes(text = ''): Buffer {
  const address = parseIp(text)
  if (address === undefined) throw new RangeError(`${text} is not an IP address`)
  return Buffer.from(address.value.toString(16).padStart(address.family === 4 ? 8 : 32, '0'), 'hex')
}

const familyOf = (address: Buffer) => (address.length === 4 ? AF_INET : AF_INET6)
const macBytes = (text: string) => Buffer.from(text.replaceAll(':', ''), 'hex')
const uint32 = (value: number) => Buffer.from(Uint32Array.of(value).buffer)
