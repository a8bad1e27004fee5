import { uplinkMac } from '../plan/uplink.js'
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
  NUD,
  RT_SCOPE,
  RT_TABLE_MAIN,
  RTA,
  RTM,
  RTN_UNICAST,
} from './constants.js'
import { ownProtocol, type EntryOf, type Link } from './entries.js'
import { attributeIp, attributeText, decodeAttributes, type NetlinkMessage } from './messages.js'

/** Decodes the notifications and listings of rtnetlink (`man 7 rtnetlink`). */

/** The `RTNLGRP_…` multicast groups for links, neighbours, and IPv4 and IPv6 addresses, routes, rules and sysctls. */
export const routeGroups = [1, 3, 5, 7, 8, 24, 9, 11, 19, 25]

export interface LinkEvent {
  readonly kind: 'link'
  readonly index: number
  readonly name: string
  readonly mac: string
  readonly isDeleted: boolean
  readonly isUp: boolean
  /** True if the link is up and has a carrier. */
  readonly isRunning: boolean
  readonly mtu: number
  /** The entries of the link and its MTU. Empty for the kinds of link that are never part of Skep's desired state. */
  readonly entries: readonly EntryOf<'link' | 'MTU'>[]
}

export interface EntryEvent {
  readonly kind: 'entry'
  readonly entry: EntryOf<'address' | 'route' | 'neighbour' | 'fdb entry' | 'rule'>
  readonly isDeleted: boolean
  /** The creator of a route or rule: `own` if it has Skep's protocol number, `automatic` if the kernel added it. */
  readonly origin?: 'own' | 'automatic' | 'foreign'
  /** True for a route that does not lead through one device, such as a blackhole. */
  readonly isSpecial?: boolean
}

/** Reports that a sysctl has changed. `device` is a device's name, `all` or `default`. */
export interface SettingEvent {
  readonly kind: 'setting'
  readonly device: string
}

export type RouteEvent = LinkEvent | EntryEvent | SettingEvent

type NameOf = (index: number) => string
type Decoder = (payload: Buffer, isDeleted: boolean, nameOf: NameOf) => RouteEvent | undefined

/** Decoders by `RTM_NEW…` message type. Each also handles the matching `RTM_DEL…`. */
const decoders: Readonly<Record<number, Decoder>> = {
  [RTM.LINK]: decodeLink,
  [RTM.ADDR]: decodeAddress,
  [RTM.ROUTE]: decodeRoute,
  [RTM.NEIGH]: decodeNeighbour,
  [RTM.RULE]: decodeRule,
  [RTM.NETCONF]: decodeSetting,
}

/**
 * Decodes an rtnetlink message. Returns undefined if it is irrelevant to the state that Skep manages.
 * @param nameOf returns the name of the device with an interface index, if it is known.
 */
export function decodeRouteEvent(
  { type, payload }: NetlinkMessage,
  nameOf: (index: number) => string | undefined,
): RouteEvent | undefined {
  return decoders[type & ~1]?.(payload, type % 2 === 1, (index) => nameOf(index) ?? '')
}

/** Decodes a message about a link. Returns undefined for all others. */
export const decodeLinkEvent = ({ type, payload }: NetlinkMessage): LinkEvent | undefined =>
  (type & ~1) === RTM.LINK ? decodeLink(payload, type % 2 === 1) : undefined

const u32 = (value: Buffer | undefined) => value?.readUInt32LE(0) ?? 0
const formatMac = (value: Buffer | undefined) => value?.toString('hex').replace(/..(?!$)/g, '$&:') ?? ''
const nested = (value: Buffer | undefined) => decodeAttributes(value ?? Buffer.alloc(0))

function decodeFamily(payload: Buffer): 4 | 6 | undefined {
  if (payload[0] === AF_INET) return 4
  return payload[0] === AF_INET6 ? 6 : undefined
}

const IFF_RUNNING = 0x40

function decodeLink(payload: Buffer, isDeleted: boolean): LinkEvent | undefined {
  // Ignores the events for bridge ports, which use the same message types as links.
  if (payload[0] === AF_BRIDGE) return undefined
  const attributes = decodeAttributes(payload, ifinfomsgBytes)
  const name = attributeText(attributes.get(IFLA.IFNAME))
  const mtu = u32(attributes.get(IFLA.MTU))
  const link = decodeLinkSettings(name, attributes)
  return {
    kind: 'link',
    index: payload.readInt32LE(4),
    name,
    mac: formatMac(attributes.get(IFLA.ADDRESS)),
    isDeleted,
    isUp: !isDeleted && (payload.readUInt32LE(8) & IFF_UP) !== 0,
    isRunning: (payload.readUInt32LE(8) & IFF_RUNNING) !== 0,
    mtu,
    entries: link
      ? [
          { kind: 'link', device: name, link },
          { kind: 'MTU', device: name, mtu },
        ]
      : [],
  }
}

function decodeLinkSettings(name: string, attributes: ReadonlyMap<number, Buffer>): Link | undefined {
  const info = nested(attributes.get(IFLA.LINKINFO))
  const kind = attributeText(info.get(IFLA.INFO_KIND))
  const mac = formatMac(attributes.get(IFLA.ADDRESS))
  if (kind === 'bridge') return { kind, name }
  if (mac === uplinkMac) return { kind: 'veth', name, mac }
  if (kind !== 'vxlan') return undefined
  const data = nested(info.get(IFLA.INFO_DATA))
  return {
    kind,
    name,
    mac,
    vxlanId: u32(data.get(IFLA_VXLAN.ID)),
    port: data.get(IFLA_VXLAN.PORT)?.readUInt16BE(0) ?? 0,
    local: attributeIp(data.get(IFLA_VXLAN.LOCAL) ?? data.get(IFLA_VXLAN.LOCAL6)),
    isLearning: data.get(IFLA_VXLAN.LEARNING)?.[0] !== 0,
  }
}

/** Decodes an address event. Its header `ifaddrmsg` holds family, prefix length, flags, scope and index. */
function decodeAddress(payload: Buffer, isDeleted: boolean, nameOf: NameOf): EntryEvent | undefined {
  if (decodeFamily(payload) === undefined || payload[3] === RT_SCOPE.LINK) return undefined
  const attributes = decodeAttributes(payload, 8)
  const device = nameOf(payload.readUInt32LE(4))
  const address = `${attributeIp(attributes.get(IFA.LOCAL) ?? attributes.get(IFA.ADDRESS))}/${payload[1]}`
  return { kind: 'entry', entry: { kind: 'address', device, address }, isDeleted }
}

const RT_TABLE_LOCAL = 255
/** Marks a cached route, which records a path MTU, for example. */
const RTM_F_CLONED = 0x200
/** The protocols of routes that the kernel adds itself: `RTPROT_KERNEL` and `RTPROT_RA`. */
const automaticProtocols = [2, 9]

/**
 * Decodes a route event. Its header `rtmsg` holds family, prefix length, source length, TOS, table, protocol, scope,
 * type and flags.
 */
function decodeRoute(payload: Buffer, isDeleted: boolean, nameOf: NameOf): EntryEvent | undefined {
  const family = decodeFamily(payload)
  const attributes = decodeAttributes(payload, 12)
  const table = u32(attributes.get(RTA.TABLE))
  const destination = attributeIp(attributes.get(RTA.DST))
  const origin = decodeOrigin(payload.readUInt8(5))
  // Ignores the local and link-local routes that the kernel adds for every new device and address.
  const isByProduct = origin === 'automatic' && (table === RT_TABLE_LOCAL || destination === 'fe80::')
  if (family === undefined || isByProduct || payload.readUInt32LE(8) & RTM_F_CLONED) return undefined
  const entry = {
    kind: 'route',
    device: nameOf(u32(attributes.get(RTA.OIF))),
    destination: `${destination || (family === 4 ? '0.0.0.0' : '::')}/${payload[1]}`,
    via: attributeIp(attributes.get(RTA.GATEWAY)) || undefined,
    table: table === RT_TABLE_MAIN ? undefined : table,
  } as const
  const isSpecial = payload[7] !== RTN_UNICAST || !attributes.has(RTA.OIF)
  return { kind: 'entry', entry, isDeleted, origin, isSpecial }
}

function decodeOrigin(number: number): NonNullable<EntryEvent['origin']> {
  if (number === ownProtocol) return 'own'
  return automaticProtocols.includes(number) ? 'automatic' : 'foreign'
}

/** Decodes a neighbour or fdb event. Its header `ndmsg` holds family, padding, index, state, flags and type. */
function decodeNeighbour(payload: Buffer, isDeleted: boolean, nameOf: NameOf): EntryEvent | undefined {
  const attributes = decodeAttributes(payload, 12)
  const destination = attributeIp(attributes.get(NDA.DST))
  if (destination === '') return undefined
  const device = nameOf(payload.readUInt32LE(4))
  const mac = formatMac(attributes.get(NDA.LLADDR))
  if (payload[0] === AF_BRIDGE)
    return { kind: 'entry', entry: { kind: 'fdb entry', device, mac, destination }, isDeleted }
  // Skep's neighbour entries are permanent. If the kernel reports a learned one, it has replaced Skep's.
  const isLearned = (payload.readUInt16LE(8) & NUD.PERMANENT) === 0
  const entry = { kind: 'neighbour', device, address: destination, mac } as const
  return { kind: 'entry', entry, isDeleted: isDeleted || isLearned }
}

/** Decodes a routing rule event. Its header `fib_rule_hdr` holds family, six unused bytes, action and flags. */
function decodeRule(payload: Buffer, isDeleted: boolean): EntryEvent | undefined {
  const family = decodeFamily(payload)
  if (family === undefined) return undefined
  const attributes = decodeAttributes(payload, 12)
  const number = (type: number) => u32(attributes.get(type))
  const actions = { [FR_ACT.TABLE]: { table: number(FRA.TABLE) }, [FR_ACT.GOTO]: { goto: number(FRA.GOTO) } }
  const entry: EntryOf<'rule'> = {
    kind: 'rule',
    family,
    priority: number(FRA.PRIORITY),
    mark: number(FRA.MARK),
    mask: number(FRA.MASK),
    ...((payload.readUInt32LE(8) & FIB_RULE_INVERT) !== 0 && { not: true }),
    action: actions[payload.readUInt8(7)] ?? 'nop',
  }
  return { kind: 'entry', entry, isDeleted, origin: decodeOrigin(attributes.get(FRA.PROTOCOL)?.[0] ?? 0) }
}

const NETCONFA_IFINDEX = 1
const pseudoDevices: Readonly<Record<number, string>> = { [-1]: 'all', [-2]: 'default' }

function decodeSetting(payload: Buffer, isDeleted: boolean, nameOf: NameOf): SettingEvent | undefined {
  const index = decodeAttributes(payload, 4).get(NETCONFA_IFINDEX)?.readInt32LE(0)
  if (isDeleted || index === undefined) return undefined
  return { kind: 'setting', device: pseudoDevices[index] ?? nameOf(index) }
}
