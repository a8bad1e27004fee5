import {
  linkWords,
  protocol,
  routeKey,
  routeWords,
  ruleWords,
  vethWords,
  type Entries,
  type KernelEntry,
} from './entries.js'
import { hostMac, uplinkMac } from '../plan/uplink.js'
import type { Programs } from './programs.js'

/** The current state of a network namespace, as read from the kernel. */
export interface KernelState {
  readonly entries: Entries
  /** The names of Skep's devices, including those of containers. */
  readonly devices: ReadonlySet<string>
}

export const isTunnelDevice = (name: string): boolean => /^skwg\d*$/.test(name)

/** Whether a device in the host's namespace belongs to Skep. In Skep's own namespaces, all devices do. */
export const isOurHostDevice = ({ name, mac }: { readonly name: string; readonly mac: string }): boolean =>
  isTunnelDevice(name) || mac === hostMac

/** Returns the options that make `ip` and `bridge` operate in a namespace. */
export const inNamespace = (name: string | undefined): readonly string[] =>
  name === undefined ? [] : ['-n', name]

/**
 * Reads the state of a namespace with `ip`, `bridge` and `sysctl`.
 * @param name undefined for the host's namespace, where only Skep's entries are read.
 * @param sysctls the keys to read.
 */
export async function readKernel(
  programs: Programs,
  name: string | undefined,
  sysctls: readonly string[],
): Promise<KernelState> {
  const own = name === undefined ? ` proto ${protocol}` : ''
  const batch = ['addr show', `route show table all${own}`, 'neigh show nud permanent', 'rule show']
  const [responses, rules6, forwarding, settings] = await Promise.all([
    programs.run('ip', [...inNamespace(name), '-j', '-d', '-batch', '-'], `${batch.join('\n')}\n`),
    programs.run('ip', [...inNamespace(name), '-j', '-d', '-6', 'rule', 'show']),
    programs.run('bridge', [...inNamespace(name), '-j', 'fdb', 'show']),
    readSysctls(programs, name, sysctls),
  ])
  const [links = [], routes = [], neighbours = [], rules4 = []] = responses
    .split('\n')
    .filter((line) => line.startsWith('['))
    .map(records)
  const devices = new Set(
    links
      .map((link) => ({ name: text(link, 'ifname'), mac: text(link, 'address') }))
      .filter((link) => name !== undefined || isOurHostDevice(link))
      .map((link) => link.name),
  )
  const isOurs = (device: string) => devices.has(device)
  const made = links.filter((link) => isOurs(text(link, 'ifname')) && linkOf(link).length > 0)
  return {
    devices,
    entries: {
      links: new Map(made.flatMap(linkOf)),
      mtus: new Map(made.map((link) => [text(link, 'ifname'), text(link, 'mtu')])),
      sysctls: settings,
      addresses: new Map(links.filter((link) => isOurs(text(link, 'ifname'))).flatMap(addressesOf)),
      routes: new Map(routes.flatMap((route) => routeOf(route, name === undefined))),
      neighbours: new Map(
        neighbours
          .filter((neighbour) => isOurs(text(neighbour, 'dev')))
          .map((neighbour) => [
            `${text(neighbour, 'dst')} dev ${text(neighbour, 'dev')}`,
            `lladdr ${text(neighbour, 'lladdr')}`,
          ]),
      ),
      forwarding: new Map(records(forwarding).flatMap((entry) => forwardingOf(entry, isOurs))),
      rules4: rulesOf(rules4),
      rules6: rulesOf(records(rules6)),
    },
  }
}

async function readSysctls(
  programs: Programs,
  name: string | undefined,
  keys: readonly string[],
): Promise<KernelEntry> {
  if (keys.length === 0) return new Map()
  // Ignore the exit code. `sysctl` fails if a key belongs to a deleted device, but still prints the other keys.
  const script = 'sysctl "$@" 2>/dev/null || true'
  const output = await programs.run(...enter(name, 'sh', ['-c', script, 'sh', ...keys]))
  return new Map(
    output.split('\n').flatMap((line) => {
      const [key, value] = line.split(' = ')
      return key === undefined || value === undefined ? [] : [[key, value.trim()] as const]
    }),
  )
}

export const namespacePath = (name: string): string => `/run/netns/${name}`

/** Returns the program and arguments that run a command in a namespace. */
export function enter(
  name: string | undefined,
  program: string,
  args: readonly string[],
): [string, string[]] {
  return name === undefined
    ? [program, [...args]]
    : ['nsenter', [`--net=${namespacePath(name)}`, program, ...args]]
}

type JsonRecord = Readonly<Record<string, unknown>>

function records(json: string): readonly JsonRecord[] {
  const parsed: unknown = json.trim() === '' ? [] : JSON.parse(json)
  return Array.isArray(parsed) ? parsed.filter(isRecord) : []
}

const isRecord = (value: unknown): value is JsonRecord => typeof value === 'object' && value !== null

function field(record: JsonRecord, key: string): JsonRecord {
  const value = record[key]
  return isRecord(value) ? value : {}
}

function text(record: JsonRecord, key: string): string {
  const value = record[key]
  return typeof value === 'string' || typeof value === 'number' ? String(value) : ''
}

/** Converts a link reported by `ip` to a `[name, settings]` pair. Skips the kinds that no plan creates. */
function linkOf(link: JsonRecord): readonly (readonly [string, string])[] {
  const info = field(link, 'linkinfo')
  const name = text(link, 'ifname')
  if (info['info_kind'] === 'bridge') return [[name, linkWords({ kind: 'bridge', name })]]
  if (link['address'] === uplinkMac) return [[name, vethWords(uplinkMac)]]
  if (info['info_kind'] !== 'vxlan') return []
  const data = field(info, 'info_data')
  const local = text(data, 'local') || text(data, 'local6')
  const words = linkWords({
    kind: 'vxlan',
    name,
    mtu: Number(link['mtu']),
    mac: text(link, 'address'),
    vxlanId: Number(data['id']),
    port: Number(data['port']),
    local,
  })
  return [[name, data['learning'] === false ? words : `${words} learning`]]
}

function addressesOf(link: JsonRecord): readonly (readonly [string, string])[] {
  const addresses: unknown = link['addr_info']
  if (!Array.isArray(addresses) || link['ifname'] === 'lo') return []
  return addresses
    .filter(isRecord)
    .filter((address) => address['scope'] !== 'link')
    .map((address) => [
      `${text(address, 'local')}/${text(address, 'prefixlen')} dev ${text(link, 'ifname')}`,
      '',
    ])
}

/** Returns the entry for a route, or an empty list if the kernel added the route automatically. */
function routeOf(route: JsonRecord, isHost: boolean): readonly (readonly [string, string])[] {
  // Skip routes that the kernel added itself. In the host's namespace, `ip` has already filtered them out.
  if (!isHost && (route['protocol'] === 'kernel' || route['protocol'] === 'ra')) return []
  if (route['type'] !== 'unicast') return []
  const destination = text(route, 'dst')
  const via = text(route, 'gateway')
  const family = 'pref' in route || `${destination}${via}`.includes(':') ? 6 : 4
  return [
    [
      routeKey(destination, family, text(route, 'table') || 'main'),
      routeWords(text(route, 'dev'), via === '' ? undefined : via),
    ],
  ]
}

function forwardingOf(
  entry: JsonRecord,
  isOurs: (device: string) => boolean,
): readonly (readonly [string, string])[] {
  const device = text(entry, 'ifname')
  const destination = text(entry, 'dst')
  if (destination === '' || (device !== '' && !isOurs(device))) return []
  return [[`${text(entry, 'mac')} dev ${device}`, `dst ${destination}`]]
}

function rulesOf(rules: readonly JsonRecord[]): KernelEntry {
  return new Map(
    rules
      .filter((rule) => text(rule, 'protocol') === protocol)
      .map((rule) => {
        const target = text(rule, 'goto')
        const table = text(rule, 'table')
        const action = target === '' ? (table === '' ? 'nop' : `table ${table}`) : `goto ${target}`
        const mark = Number(rule['fwmark'] ?? 0)
        const mask = Number(rule['fwmask'] ?? ('fwmark' in rule ? 0xffffffff : 0))
        return [ruleWords(Number(rule['priority']), mark, mask, 'not' in rule, action), '']
      }),
  )
}
