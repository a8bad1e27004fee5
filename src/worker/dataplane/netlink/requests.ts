import {
  AF_BRIDGE,
  AF_INET,
  AF_INET6,
  FIB_RULE_INVERT,
  FR_ACT,
  FRA,
  IFA,
  IFF_UP,
  ifinfomsgBytes,
  IFLA,
  IFLA_VXLAN,
  NDA,
  NLM_F_DUMP,
  NUD,
  RT_SCOPE,
  RT_TABLE_MAIN,
  RTA,
  RTM,
  RTN_UNICAST,
} from './constants.js'
import { ownProtocol, type EntryOf, type Link, type KernelOperation } from './entries.js'
import { encodeAttribute as attribute, ipBytes, type NetlinkRequest } from './messages.js'

/** Encodes rtnetlink requests (`man 7 rtnetlink`). Each function throws a `RangeError` if an address is malformed. */

const NLM_F_CREATE_REPLACE = 0x400 | 0x100
const NLM_F_CREATE_EXCL = 0x400 | 0x200
const VETH_INFO_PEER = 1
const RTNH_F_ONLINK = 4
const RTAX_MTU = 2
const NTF_SELF = 2

/**
 * Encodes any operation except one on a sysctl.
 * @param index the interface index of the entry's device.
 */
export function encodeRequest(operation: KernelOperation, index: number): NetlinkRequest {
  const { verb, entry } = operation
  const change = (type: number, parts: readonly Buffer[], flags = NLM_F_CREATE_REPLACE) => {
    const payload = Buffer.concat(parts)
    return verb === 'delete' ? { type: type + 1, flags: 0, payload } : { type, flags, payload }
  }
  if (verb === 'bring up') return change(RTM.LINK, [link({ name: operation.device, isUp: true })], 0)
  switch (entry.kind) {
    case 'link':
      return change(RTM.LINK, [link({ name: entry.device }), vxlanSource(entry.link)], 0)
    case 'MTU':
      return change(RTM.LINK, [link({ name: entry.device, mtu: entry.mtu })], 0)
    case 'address':
      return change(RTM.ADDR, address(entry, index))
    case 'route':
      return change(RTM.ROUTE, route(entry, index, verb === 'delete'))
    case 'neighbour':
    case 'fdb entry':
      return change(RTM.NEIGH, neighbour(entry, index))
    case 'rule':
      return change(RTM.RULE, rule(entry), NLM_F_CREATE_EXCL)
    default:
      throw new TypeError('netlink cannot set a sysctl')
  }
}

export const getLink = (name: string): NetlinkRequest => ({
  type: RTM.LINK + 2,
  flags: 0,
  payload: link({ name }),
})
export const deleteLink = (name: string): NetlinkRequest => ({ ...getLink(name), type: RTM.LINK + 1 })

/** Encodes an `RTM_GET…` request for all objects of a type. `header` holds the first bytes of its fixed header. */
function dump(type: number, headerBytes: number, ...header: number[]): NetlinkRequest {
  const payload = Buffer.alloc(headerBytes)
  payload.set(header)
  return { type: type + 2, flags: NLM_F_DUMP, payload }
}

export const listLinks = dump(RTM.LINK, ifinfomsgBytes)

/** @param protocol asks the kernel to omit the routes of other protocols. 0 means all. */
export const listRoutes = (protocol: number): NetlinkRequest => dump(RTM.ROUTE, 12, 0, 0, 0, 0, 0, protocol)

/** Returns the requests that list addresses, routes, neighbours, FDB entries and routing rules. */
export const listEntries = (routeProtocol: number): readonly NetlinkRequest[] => [
  dump(RTM.ADDR, 8),
  listRoutes(routeProtocol),
  dump(RTM.NEIGH, 12),
  dump(RTM.NEIGH, 12, AF_BRIDGE),
  dump(RTM.RULE, 12),
]

/** Returns a file descriptor for a named namespace, and undefined for the host's. */
type FdOf = (namespace: string | undefined) => number | undefined

/** Encodes the creation of a link in `namespace`. A veth's own end is brought up. */
export function addLink(namespace: string | undefined, added: Link, fdOf: FdOf): NetlinkRequest {
  const { name, kind } = added
  const settings = kind === 'veth' ? { ...added, isUp: true } : kind === 'vxlan' ? { mac: added.mac } : {}
  const data = linkData(added, fdOf)
  const info = [attribute(IFLA.INFO_KIND, kind), ...optional(IFLA.INFO_DATA, data)]
  const parts = [link({ ...settings, name, namespaceFd: fdOf(namespace) }), attribute(IFLA.LINKINFO, info)]
  return { type: RTM.LINK, flags: NLM_F_CREATE_EXCL, payload: Buffer.concat(parts) }
}

function linkData(added: Link, fdOf: FdOf): readonly Buffer[] | undefined {
  if (added.kind === 'veth' && added.peer !== undefined) {
    const { mtu, peer } = added
    return [attribute(VETH_INFO_PEER, link({ ...peer, mtu, namespaceFd: fdOf(peer.namespace) }))]
  }
  if (added.kind !== 'vxlan') return undefined
  const local = ipBytes(added.local)
  return [
    attribute(IFLA_VXLAN.ID, added.vxlanId),
    attribute(getFamily(local) === AF_INET ? IFLA_VXLAN.LOCAL : IFLA_VXLAN.LOCAL6, local),
    attribute(IFLA_VXLAN.LEARNING, Buffer.of(0)),
    attribute(IFLA_VXLAN.PORT, Buffer.of(added.port >> 8, added.port & 0xff)),
  ]
}

/** Encodes only the source address, because the kernel refuses a change request that includes the port. */
function vxlanSource(changed: Link): Buffer {
  if (changed.kind !== 'vxlan') throw new TypeError(`${changed.name} has no source address`)
  const data = attribute(IFLA.INFO_DATA, [attribute(IFLA_VXLAN.LOCAL, ipBytes(changed.local))])
  return attribute(IFLA.LINKINFO, [attribute(IFLA.INFO_KIND, changed.kind), data])
}

interface LinkFields {
  readonly name: string
  readonly isUp?: boolean
  readonly mtu?: number | undefined
  readonly mac?: string
  readonly namespaceFd?: number | undefined
}

function link({ name, isUp, mtu, mac, namespaceFd }: LinkFields): Buffer {
  const header = Buffer.alloc(ifinfomsgBytes)
  // Sets IFF_UP in both `ifi_flags` and `ifi_change`, the mask of the flags to change.
  if (isUp === true) for (const at of [8, 12]) header.writeUInt32LE(IFF_UP, at)
  return Buffer.concat([
    header,
    attribute(IFLA.IFNAME, name),
    ...optional(IFLA.MTU, mtu),
    ...optional(IFLA.ADDRESS, mac === undefined ? undefined : macBytes(mac)),
    ...optional(IFLA.NET_NS_FD, namespaceFd),
  ])
}

function address(entry: EntryOf<'address'>, index: number): readonly Buffer[] {
  const { bytes, family, length } = parsePrefix(entry.address)
  return [
    Buffer.of(family, length, family === AF_INET ? 0 : IFA.F_NODAD, RT_SCOPE.UNIVERSE),
    uint32(index),
    attribute(IFA.LOCAL, bytes),
    attribute(IFA.ADDRESS, bytes),
  ]
}

function route({ destination, table, via, mtu }: EntryOf<'route'>, index: number, isDeleted: boolean) {
  const { bytes, family, length } = parsePrefix(destination)
  // A deletion matches the route whatever its scope and protocol, because it may belong to another process.
  const scope4 = isDeleted ? RT_SCOPE.NOWHERE : via === undefined ? RT_SCOPE.LINK : RT_SCOPE.UNIVERSE
  const scope = family === AF_INET ? scope4 : RT_SCOPE.UNIVERSE
  return [
    Buffer.of(family, length, 0, 0, 0, isDeleted ? 0 : ownProtocol, scope, RTN_UNICAST),
    uint32(via === undefined ? 0 : RTNH_F_ONLINK),
    attribute(RTA.DST, bytes),
    attribute(RTA.TABLE, table ?? RT_TABLE_MAIN),
    attribute(RTA.OIF, index),
    ...optional(RTA.GATEWAY, via === undefined ? undefined : ipBytes(via)),
    ...optional(RTA.METRICS, mtu === undefined ? undefined : [attribute(RTAX_MTU, mtu)]),
  ]
}

function neighbour(entry: EntryOf<'neighbour' | 'fdb entry'>, index: number): readonly Buffer[] {
  const isFdb = entry.kind === 'fdb entry'
  const bytes = ipBytes(isFdb ? entry.destination : entry.address)
  return [
    uint32(isFdb ? AF_BRIDGE : getFamily(bytes)),
    uint32(index),
    isFdb ? Buffer.of(NUD.NOARP | NUD.PERMANENT, 0, NTF_SELF, 0) : uint32(NUD.PERMANENT),
    attribute(NDA.DST, bytes),
    attribute(NDA.LLADDR, macBytes(entry.mac)),
  ]
}

function rule({ family, priority, mark, mask, not, action }: EntryOf<'rule'>): readonly Buffer[] {
  const { table, goto }: { table?: number; goto?: number } = action === 'nop' ? {} : action
  const type = table !== undefined ? FR_ACT.TABLE : goto !== undefined ? FR_ACT.GOTO : FR_ACT.NOP
  return [
    Buffer.of(family === 4 ? AF_INET : AF_INET6, 0, 0, 0, 0, 0, 0, type),
    uint32(not ? FIB_RULE_INVERT : 0),
    attribute(FRA.PRIORITY, priority),
    attribute(FRA.MARK, mark),
    attribute(FRA.MASK, mask),
    attribute(FRA.PROTOCOL, Buffer.of(ownProtocol)),
    ...optional(FRA.TABLE, table),
    ...optional(FRA.GOTO, goto),
  ]
}

function parsePrefix(cidr: string) {
  const [ip = cidr, length] = cidr.split('/')
  const bytes = ipBytes(ip)
  return { bytes, family: getFamily(bytes), length: Number(length) }
}

const optional = (type: number, value: Parameters<typeof attribute>[1] | undefined) =>
  value === undefined ? [] : [attribute(type, value)]
const getFamily = (ip: Buffer) => (ip.length === 4 ? AF_INET : AF_INET6)
const macBytes = (text: string) => Buffer.from(text.replaceAll(':', ''), 'hex')
const uint32 = (value: number) => Buffer.from(Uint32Array.of(value).buffer)
