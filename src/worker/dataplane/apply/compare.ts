import { protocol, type Entries, type KernelEntry } from './entries.js'

/**
 * The commands that take a network namespace from one state to another. They run in this order: `sysctls`,
 * `deletedLinks`, `newLinks`, `add`, `deviceSysctls`, the nftables rules (not included here), and `remove`.
 */
export interface Changes {
  /** Settings such as `net.ipv4.ip_forward=1`. Per-device settings are separate, as the device must exist first. */
  readonly sysctls: readonly string[]
  readonly deviceSysctls: readonly string[]
  /** Names of the links to delete. A link whose settings differ is deleted and created again. */
  readonly deletedLinks: readonly string[]
  /** The name of each link to create, and its arguments for `ip link add`. */
  readonly newLinks: readonly (readonly [name: string, words: string])[]
  readonly add: Batches
  readonly remove: Batches
  /** The destination addresses of the host routes (/32 or /128) that are being removed. */
  readonly gone: readonly string[]
}

/** Input lines for `ip -batch` and `bridge -batch`. Routing rules need one batch per address family. */
export interface Batches {
  readonly ip: readonly string[]
  readonly bridge: readonly string[]
  readonly rules4: readonly string[]
  readonly rules6: readonly string[]
}

export function changesBetween(before: Entries, desired: Entries): Changes {
  const links = compare(before.links, desired.links)
  const deletedLinks = [...links.removed, ...links.changed].map(([name]) => name)
  const actual = withoutDevices(before, new Set(deletedLinks))
  const mtus = compare(actual.mtus, desired.mtus)
  const sysctls = compare(actual.sysctls, desired.sysctls)
  const addresses = compare(actual.addresses, desired.addresses)
  const routes = compare(actual.routes, desired.routes)
  const neighbours = compare(actual.neighbours, desired.neighbours)
  const forwarding = compare(actual.forwarding, desired.forwarding)
  const rules4 = compare(actual.rules4, desired.rules4)
  const rules6 = compare(actual.rules6, desired.rules6)

  const settings = [...sysctls.added, ...sysctls.changed].map(([key, value]) => `${key}=${value}`)
  const devices = new Set(
    [...addresses.added, ...routes.added].map(([key, value]) => deviceOf(`${key} ${value}`)),
  )
  const newLinks = [...links.added, ...links.changed]
  return {
    sysctls: settings.filter((line) => !ofDevice(line)),
    deviceSysctls: settings.filter(ofDevice),
    deletedLinks,
    newLinks,
    add: {
      ip: [
        ...[...new Set([...newLinks.map(([name]) => name), ...devices])].map((name) => `link set ${name} up`),
        ...[...mtus.added, ...mtus.changed].map(([name, mtu]) => `link set ${name} mtu ${mtu}`),
        ...addresses.added.map(([key]) => `addr replace ${key}${key.includes(':') ? ' nodad' : ''}`),
        ...[...neighbours.added, ...neighbours.changed].map(
          ([key, value]) => `neigh replace ${key} ${value} nud permanent`,
        ),
        ...[...routes.added, ...routes.changed].map(
          ([key, value]) => `route replace ${key} ${value} proto ${protocol}`,
        ),
      ],
      bridge: [...forwarding.added, ...forwarding.changed].map(
        ([key, value]) => `fdb replace ${key} ${value} self permanent`,
      ),
      rules4: rules4.added.map(([key]) => `rule add ${key} protocol ${protocol}`),
      rules6: rules6.added.map(([key]) => `rule add ${key} protocol ${protocol}`),
    },
    remove: {
      ip: [
        ...routes.removed.map(([key, value]) => `route del ${key} ${value}`),
        ...neighbours.removed.map(([key]) => `neigh del ${key}`),
        ...addresses.removed.map(([key]) => `addr del ${key}`),
      ],
      bridge: forwarding.removed.map(([key]) => `fdb del ${key} self`),
      rules4: rules4.removed.map(([key]) => `rule del ${key} protocol ${protocol}`),
      rules6: rules6.removed.map(([key]) => `rule del ${key} protocol ${protocol}`),
    },
    gone: routes.removed.map(([key]) => key).flatMap(addressOfHostRoute),
  }
}

/** Returns only the changes that add or replace something. Links are deleted only if they must be recreated. */
export const additionsOf = (changes: Changes): Changes => ({
  ...changes,
  deletedLinks: changes.newLinks.map(([name]) => name).filter((name) => changes.deletedLinks.includes(name)),
  remove: { ip: [], bridge: [], rules4: [], rules6: [] },
})

/** Returns one line per difference, such as `missing route 10.0.2.12/32 table main via 240.0.0.2 dev vx0 onlink`. */
export function differences(actual: Entries, desired: Entries): readonly string[] {
  return kinds.flatMap(([kind, name]) => {
    const { added, changed, removed } = compare(actual[kind], desired[kind])
    const text = ([key, value]: readonly [string, string]) => `${name} ${key} ${value}`.trimEnd()
    return [
      ...added.map((entry) => `missing ${text(entry)}`),
      ...changed.map((entry) => `changed ${text(entry)}`),
      ...removed.map((entry) => `foreign ${text(entry)}`),
    ]
  })
}

const kinds = [
  ['links', 'link'],
  ['mtus', 'MTU'],
  ['sysctls', 'sysctl'],
  ['addresses', 'address'],
  ['routes', 'route'],
  ['neighbours', 'neighbour'],
  ['forwarding', 'fdb entry'],
  ['rules4', 'IPv4 rule'],
  ['rules6', 'IPv6 rule'],
] as const

/** Returns the network state without the given devices and their addresses, routes and other settings. */
export function withoutDevices(entries: Entries, devices: ReadonlySet<string>): Entries {
  if (devices.size === 0) return entries
  const stays = (entry: KernelEntry): KernelEntry =>
    new Map([...entry].filter(([key, value]) => !devices.has(deviceOf(`${key} ${value}`))))
  return {
    ...entries,
    links: new Map([...entries.links].filter(([name]) => !devices.has(name))),
    mtus: new Map([...entries.mtus].filter(([name]) => !devices.has(name))),
    sysctls: new Map([...entries.sysctls].filter(([key]) => !devices.has(key.split('.')[3] ?? ''))),
    addresses: stays(entries.addresses),
    routes: stays(entries.routes),
    neighbours: stays(entries.neighbours),
    forwarding: stays(entries.forwarding),
  }
}

/** Returns the names of all devices that the addresses, routes, neighbours and FDB entries refer to. */
export function devicesOf({ addresses, routes, neighbours, forwarding }: Entries): ReadonlySet<string> {
  return new Set(
    [addresses, routes, neighbours, forwarding].flatMap((entry) =>
      [...entry].map(([key, value]) => deviceOf(`${key} ${value}`)),
    ),
  )
}

const deviceOf = (words: string) => / dev (\S+)/.exec(words)?.[1] ?? ''

/** Whether a sysctl belongs to one device: true for `net.ipv4.conf.skwg0.rp_filter`, false for `…conf.all…`. */
const ofDevice = (setting: string) => /^net\.ipv[46]\.(conf|neigh)\.(?!all\.|default\.)/.test(setting)

/** Returns `[address]` for a /32 or /128 route in the main table, and `[]` for any other route. */
export function addressOfHostRoute(key: string): readonly string[] {
  const address = /^(\S+)\/(32|128) table main$/.exec(key)?.[1]
  return address === undefined ? [] : [address]
}

type Pair = readonly [key: string, value: string]

function compare(before: KernelEntry, desired: KernelEntry) {
  const added: Pair[] = []
  const changed: Pair[] = []
  for (const pair of desired) {
    const old = before.get(pair[0])
    if (old === undefined) added.push(pair)
    else if (old !== pair[1]) changed.push(pair)
  }
  return { added, changed, removed: [...before].filter(([key]) => !desired.has(key)) }
}
