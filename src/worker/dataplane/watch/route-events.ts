import { linkWords, protocol, routeKey, routeWords, ruleWords, vethWords } from '../apply/entries.js'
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
  RTM_NEWLINK,
} from '../netlink/constants.js'
import { uplinkMac } from '../plan/uplink.js'
import { attributeIp, attributeText, decodeAttributes, type NetlinkMessage } from '../netlink/messages.js'

/**
 * Decodes rtnetlink notifications (`man 7 rtnetlink`) into keys and values that can be compared with the network state
 * that skepd configured (`Entries`).
 */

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
  readonly mtu: string
  /** The link's settings as `ip link add` arguments (`linkWords`). Set only for the kinds that plans create. */
  readonly words: string | undefined
}

export interface EntryEvent {
  readonly kind: 'addresses' | 'routes' | 'neighbours' | 'forwarding' | 'rules4' | 'rules6'
  readonly key: string
  /** The entry's new value, or undefined if it was deleted. */
  readonly value: string | undefined
  /** Empty for rules, and for routes without a device. */
  readonly device: string
  /** The creator of a route or rule: `own` if it has Skep's protocol number, `automatic` if the kernel added it. */
  readonly origin?: 'own' | 'automatic' | 'foreign'
}

/** Reports that a sysctl has changed. `device` is a device's name, `all` or `default`. */
export interface SettingEvent {
  readonly kind: 'setting'
  readonly device: string
}

export type RouteEvent = LinkEvent | EntryEvent | SettingEvent

type NameOf = (index: number) => string
type Decoder = (payload: Buffer, isDeleted: boolean, nameOf: NameOf) => RouteEvent | undefined

/** Decoders by `RTM_NEW…` message type. Each also handles the matching `RTM_DEL…`, whose type is one higher. */
const decoders: Readonly<Record<number, Decoder>> = {
  [RTM_NEWLINK]: linkOf,
  20: addressOf,
  24: routeOf,
  28: neighbourOf,
  32: ruleOf,
  80: settingOf,
}

/** Decodes an rtnetlink notification. Returns undefined if it is irrelevant to the state that Skep manages. */
export function routeEventOf({ type, payload }: NetlinkMessage, nameOf: NameOf): RouteEvent | undefined {
  return decoders[type & ~1]?.(payload, type % 2 === 1, nameOf)
}

const u32 = (value: Buffer | undefined) => value?.readUInt32LE(0) ?? 0
const macOf = (value: Buffer | undefined) => value?.toString('hex').replace(/..(?!$)/g, '$&:') ?? ''
const nested = (value: Buffer | undefined) => decodeAttributes(value ?? Buffer.alloc(0))

function familyOf(payload: Buffer): 4 | 6 | undefined {
  if (payload[0] === AF_INET) return 4
  return payload[0] === AF_INET6 ? 6 : undefined
}

const IFF_RUNNING = 0x40

function linkOf(payload: Buffer, isDeleted: boolean): LinkEvent | undefined {
  // Ignores the events for bridge ports, which use the same message types as links.
  if (payload[0] === AF_BRIDGE) return undefined
  const attributes = decodeAttributes(payload, ifinfomsgBytes)
  const name = attributeText(attributes.get(IFLA.IFNAME))
  return {
    kind: 'link',
    index: payload.readInt32LE(4),
    name,
    mac: macOf(attributes.get(IFLA.ADDRESS)),
    isDeleted,
    isUp: !isDeleted && (payload.readUInt32LE(8) & IFF_UP) !== 0,
    isRunning: (payload.readUInt32LE(8) & IFF_RUNNING) !== 0,
    mtu: String(u32(attributes.get(IFLA.MTU))),
    words: wordsOf(name, attributes),
  }
}

function wordsOf(name: string, attributes: ReadonlyMap<number, Buffer>): string | undefined {
  const info = nested(attributes.get(IFLA.LINKINFO))
  const kind = attributeText(info.get(IFLA.INFO_KIND))
  if (kind === 'bridge') return linkWords({ kind, name })
  if (macOf(attributes.get(IFLA.ADDRESS)) === uplinkMac) return vethWords(uplinkMac)
  if (kind !== 'vxlan') return undefined
  const data = nested(info.get(IFLA.INFO_DATA))
  const words = linkWords({
    kind,
    name,
    mtu: 0,
    mac: macOf(attributes.get(IFLA.ADDRESS)),
    vxlanId: u32(data.get(IFLA_VXLAN.ID)),
    port: data.get(IFLA_VXLAN.PORT)?.readUInt16BE(0) ?? 0,
    local: attributeIp(data.get(IFLA_VXLAN.LOCAL) ?? data.get(IFLA_VXLAN.LOCAL6)),
  })
  return data.get(IFLA_VXLAN.LEARNING)?.[0] === 0 ? words : `${words} learning`
}

/** Decodes an address event. Its header `ifaddrmsg` holds family, prefix length, flags, scope and index. */
function addressOf(payload: Buffer, isDeleted: boolean, nameOf: NameOf): EntryEvent | undefined {
  if (familyOf(payload) === undefined || payload[3] === RT_SCOPE.LINK) return undefined
  const attributes = decodeAttributes(payload, 8)
  const device = nameOf(payload.readUInt32LE(4))
  const key = `${attributeIp(attributes.get(IFA.LOCAL) ?? attributes.get(IFA.ADDRESS))}/${payload[1]} dev ${device}`
  return { kind: 'addresses', key, value: isDeleted ? undefined : '', device }
}

const RT_TABLE_LOCAL = 255
/** The protocols of routes that the kernel adds itself: `RTPROT_KERNEL` and `RTPROT_RA`. */
const automaticProtocols = [2, 9]

/**
 * Decodes a route event. Its header `rtmsg` holds family, prefix length, source length, TOS, table, protocol, scope,
 * type and flags.
 */
function routeOf(payload: Buffer, isDeleted: boolean, nameOf: NameOf): EntryEvent | undefined {
  const family = familyOf(payload)
  const attributes = decodeAttributes(payload, 12)
  const table = u32(attributes.get(RTA.TABLE))
  const destination = attributeIp(attributes.get(RTA.DST))
  const origin = originOf(payload.readUInt8(5))
  // Ignores the local and link-local routes that the kernel adds for every new device and address.
  const isByProduct = origin === 'automatic' && (table === RT_TABLE_LOCAL || destination === 'fe80::')
  if (family === undefined || isByProduct) return undefined
  const device = nameOf(u32(attributes.get(RTA.OIF)))
  const prefix = destination === '' ? 'default' : `${destination}/${payload[1]}`
  return {
    kind: 'routes',
    key: routeKey(prefix, family, table === RT_TABLE_MAIN ? 'main' : String(table)),
    value: isDeleted ? undefined : routeWords(device, attributeIp(attributes.get(RTA.GATEWAY)) || undefined),
    device,
    origin,
  }
}

function originOf(number: number): NonNullable<EntryEvent['origin']> {
  if (String(number) === protocol) return 'own'
  return automaticProtocols.includes(number) ? 'automatic' : 'foreign'
}

/** Decodes a neighbour or fdb event. Its header `ndmsg` holds family, padding, index, state, flags and type. */
function neighbourOf(payload: Buffer, isDeleted: boolean, nameOf: NameOf): EntryEvent | undefined {
  const attributes = decodeAttributes(payload, 12)
  const destination = attributeIp(attributes.get(NDA.DST))
  if (destination === '') return undefined
  const device = nameOf(payload.readUInt32LE(4))
  const mac = macOf(attributes.get(NDA.LLADDR))
  if (payload[0] === AF_BRIDGE) {
    const value = isDeleted ? undefined : `dst ${destination}`
    return { kind: 'forwarding', key: `${mac} dev ${device}`, value, device }
  }
  const isPermanent = !isDeleted && (payload.readUInt16LE(8) & NUD.PERMANENT) !== 0
  const value = isPermanent ? `lladdr ${mac}` : undefined
  return { kind: 'neighbours', key: `${destination} dev ${device}`, value, device }
}

const FRA = { goto: 4, priority: 6, mark: 10, table: 15, mask: 16, protocol: 21 }
const FR_ACT = { table: 1, goto: 2 }
const FIB_RULE_INVERT = 2

/** Decodes a routing rule event. Its header `fib_rule_hdr` holds family, six unused bytes, action and flags. */
function ruleOf(payload: Buffer, isDeleted: boolean): EntryEvent | undefined {
  const family = familyOf(payload)
  if (family === undefined) return undefined
  const attributes = decodeAttributes(payload, 12)
  const number = (type: number) => u32(attributes.get(type))
  const actions = { [FR_ACT.table]: `table ${number(FRA.table)}`, [FR_ACT.goto]: `goto ${number(FRA.goto)}` }
  const action = actions[payload.readUInt8(7)] ?? 'nop'
  const not = (payload.readUInt32LE(8) & FIB_RULE_INVERT) !== 0
  return {
    kind: `rules${family}`,
    key: ruleWords(number(FRA.priority), number(FRA.mark), number(FRA.mask), not, action),
    value: isDeleted ? undefined : '',
    device: '',
    origin: originOf(attributes.get(FRA.protocol)?.[0] ?? 0),
  }
}

const NETCONFA_IFINDEX = 1
const pseudoDevices: Readonly<Record<number, string>> = { [-1]: 'all', [-2]: 'default' }

function settingOf(payload: Buffer, isDeleted: boolean, nameOf: NameOf): SettingEvent | undefined {
  const index = decodeAttributes(payload, 4).get(NETCONFA_IFINDEX)?.readInt32LE(0)
  if (isDeleted || index === undefined) return undefined
  return { kind: 'setting', device: pseudoDevices[index] ?? nameOf(index) }
}
