import { isIpv6, isTunnelAddress, tunnelDevice } from '../addresses.js'
import {
  describeEntry,
  type EntryOf,
  type NetworkEntry,
  type Link,
  type KernelOperation,
} from '../netlink/entries.js'
import { filterEntries, type Entries } from './entries.js'

/**
 * Compares two states of a network namespace, and lists the kernel operations that turn one into the other. A state is
 * a set of entries: links, addresses, routes, sysctls and so on.
 */

/** The steps that take a network namespace from one state to another, in the order in which they run. */
export interface Changes {
  /** Sets the sysctls that belong to no device. New devices inherit some of them. */
  readonly prepare: readonly KernelOperation[]
  /**
   * Names of the links to delete. A link whose settings differ is deleted and created again, except in the case that
   * `switchesPath` describes.
   */
  readonly deletedLinks: readonly string[]
  readonly newLinks: readonly Link[]
  readonly add: readonly KernelOperation[]
  /** These run after the nftables rules are loaded. */
  readonly remove: readonly KernelOperation[]
}

/** The order in which entries are added. Each kind may depend on earlier kinds, as a route depends on its link. */
const kinds = ['link', 'MTU', 'sysctl', 'address', 'neighbour', 'fdb entry', 'route', 'rule']
const byKind = (a: NetworkEntry, b: NetworkEntry) => kinds.indexOf(a.kind) - kinds.indexOf(b.kind)

/**
 * VXLAN devices can send as soon as the tunnel has its address. Without the tunnel's route, their packets would take
 * the default route unencrypted, so that address comes last.
 */
const isLast = ({ kind, device }: NetworkEntry) => kind === 'address' && device === tunnelDevice
const byTurn = (a: NetworkEntry, b: NetworkEntry) => Number(isLast(a)) - Number(isLast(b)) || byKind(a, b)

export function changesBetween(before: Entries, desired: Entries): Changes {
  const deletedLinks: string[] = []
  for (const [id, entry] of before) {
    const next = desired.get(id)
    if (entry.kind === 'link' && !isSame(entry, next) && !switchesPath(entry, next))
      deletedLinks.push(entry.device)
  }
  const { missing, changed, foreign } = compare(withoutDevices(before, new Set(deletedLinks)), desired)
  const needed = [...missing, ...changed].sort(byTurn)
  const settings = needed.filter((entry) => entry.kind !== 'link')
  const raised = missing.filter(
    (entry) => entry.kind === 'link' || entry.kind === 'address' || entry.kind === 'route',
  )
  const isGlobal = ({ kind, device }: NetworkEntry) => kind === 'sysctl' && device === undefined
  return {
    prepare: settings.filter(isGlobal).map((entry) => ({ verb: 'set', entry })),
    deletedLinks,
    newLinks: missing.filter((entry) => entry.kind === 'link').map(({ link }) => link),
    add: [
      ...[...new Set(raised.map(({ device }) => device))].map((device): KernelOperation => ({
        verb: 'bring up',
        device,
      })),
      ...changed
        .filter((entry) => entry.kind === 'link')
        .map((entry): KernelOperation => ({ verb: 'set source', entry })),
      ...settings
        .filter((entry) => !isGlobal(entry))
        .map((entry): KernelOperation => ({ verb: 'set', entry })),
    ],
    remove: foreign
      .filter((entry) => entry.kind !== 'link' && entry.kind !== 'MTU' && entry.kind !== 'sysctl')
      .sort((a, b) => byKind(b, a))
      .map((entry) => ({ verb: 'delete', entry })),
  }
}

/**
 * Whether the only change to a VXLAN device is that its source address moves into the WireGuard tunnel or out of it.
 * The device is then updated in place and keeps its routes, so no connection is refused. Other changes of the source
 * need a new device: the kernel cannot change its IP family, and it caches the source for each peer until the peer's
 * address changes too.
 */
function switchesPath({ link }: EntryOf<'link'>, next: NetworkEntry | undefined): boolean {
  if (link.kind !== 'vxlan' || next?.kind !== 'link' || next.link.kind !== 'vxlan') return false
  const from = link.local
  const to = next.link.local
  if (isIpv6(from) || isIpv6(to) || isTunnelAddress(from) === isTunnelAddress(to)) return false
  return isSame({ ...next, link: { ...link, local: to } }, next)
}

/** Returns only the changes that add or replace something. Links are deleted only if they must be recreated. */
export const pickAdditions = (changes: Changes): Changes => ({
  ...changes,
  deletedLinks: changes.newLinks
    .map(({ name }) => name)
    .filter((name) => changes.deletedLinks.includes(name)),
  remove: [],
})

/** Returns one line per difference, such as `missing route 10.0.2.12/32 table main via 240.0.0.2 dev vx0 onlink`. */
export function listDifferences(actual: Entries, desired: Entries): readonly string[] {
  return Object.entries(compare(actual, desired))
    .flatMap(([state, entries]) => entries.map((entry) => ({ state, entry })))
    .sort((a, b) => byKind(a.entry, b.entry))
    .map(({ state, entry }) => `${state} ${describeEntry(entry)}`)
}

/** Returns the network state without the given devices and their addresses, routes and other settings. */
export const withoutDevices = (entries: Entries, devices: ReadonlySet<string>): Entries =>
  devices.size === 0 ? entries : filterEntries(entries, ({ device }) => !device || !devices.has(device))

/** Whether two entries are equal, or both absent. */
export const isSame = (a: NetworkEntry | undefined, b: NetworkEntry | undefined): boolean =>
  a === b || (a !== undefined && b !== undefined && describeEntry(a) === describeEntry(b))

function compare(actual: Entries, desired: Entries) {
  const missing: NetworkEntry[] = []
  const changed: NetworkEntry[] = []
  for (const [id, entry] of desired) {
    if (!actual.has(id)) missing.push(entry)
    else if (!isSame(actual.get(id), entry)) changed.push(entry)
  }
  return { missing, changed, foreign: [...filterEntries(actual, (_, id) => !desired.has(id)).values()] }
}
