import { SocketAddress } from 'node:net'
import { hostPrefix, isIpv6 } from '../addresses.js'
import { getEntryId, sysctlEntry, type NetworkEntry, type EntryOf } from '../netlink/entries.js'
import { allEntries, type DesiredLink, type DesiredNamespace, type DesiredRoute } from '../plan/desired.js'

/**
 * Converts the desired state of a network namespace into a flat map of entries (links, addresses, routes, sysctls and
 * so on), which can be compared with the entries that the kernel lists.
 */

/** The state of a network namespace, by `getEntryId`. The desired state and the kernel's state both have this form. */
export type Entries = ReadonlyMap<string, NetworkEntry>

export const indexEntries = (list: readonly NetworkEntry[]): Entries =>
  new Map(list.map((entry) => [getEntryId(entry), entry]))

export const filterEntries = (
  entries: Entries,
  keep: (entry: NetworkEntry, id: string) => boolean,
): Entries => new Map([...entries].filter(([id, entry]) => keep(entry, id)))

/** Returns the values of the sysctls, by key. */
export const indexSysctls = (entries: Entries): ReadonlyMap<string, string> =>
  new Map(
    [...entries.values()].filter((entry) => entry.kind === 'sysctl').map(({ key, value }) => [key, value]),
  )

export function desiredEntries(plan: DesiredNamespace): Entries {
  const { sysctls, addresses, routes, neighbours, forwarding, rules } = allEntries(plan)
  return indexEntries([
    ...plan.links.flatMap(linkEntries),
    ...Object.entries(sysctls).map(([key, value]) => sysctlEntry(key, value)),
    ...addresses.map(({ device, address }): NetworkEntry => ({
      kind: 'address',
      device,
      address: canonical(address),
    })),
    ...routes.map(routeEntry),
    ...neighbours.map(({ device, address, mac }): NetworkEntry => {
      return { kind: 'neighbour', device, address: canonical(address), mac: mac.toLowerCase() }
    }),
    ...forwarding.map(({ device, mac, destination }): NetworkEntry => {
      return { kind: 'fdb entry', device, mac: mac.toLowerCase(), destination: canonical(destination) }
    }),
    ...rules.map((rule): NetworkEntry => ({ kind: 'rule', ...rule })),
  ])
}

const defaultMtu = 1500

function linkEntries(desired: DesiredLink): readonly NetworkEntry[] {
  const link = desired.kind === 'vxlan' ? { ...desired, local: canonical(desired.local) } : desired
  return [
    { kind: 'link', device: link.name, link },
    { kind: 'MTU', device: link.name, mtu: link.mtu ?? defaultMtu },
  ]
}

function routeEntry({ destination, family, device, via, table }: DesiredRoute): EntryOf<'route'> {
  const prefix = destination === 'default' ? (family === 4 ? '0.0.0.0/0' : '::/0') : canonical(destination)
  const withLength = prefix.includes('/') ? prefix : hostPrefix(prefix)
  return { kind: 'route', device, destination: withLength, via: via && canonical(via), table }
}

/** Normalizes an IPv6 address to the kernel's notation: `FD00:0::1/128` → `fd00::1/128`. */
function canonical(address: string): string {
  if (!isIpv6(address)) return address
  const [host = '', prefix] = address.split('/')
  const written = new SocketAddress({ address: host, family: 'ipv6' }).address
  return prefix === undefined ? written : `${written}/${prefix}`
}
