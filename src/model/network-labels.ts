import { isIP } from 'node:net'
import { groupBy } from '../env/group-by.js'
import type { ServiceNetworkOptions } from './data-path.js'
import { parseDurationMs } from './duration.js'
import { SwarmError } from './errors.js'

/** A service's networking options, parsed from its `skep.*` labels. */
export interface NetworkLabels extends ServiceNetworkOptions {
  /** How long a container keeps running after it is taken out of load balancing, so that open requests can finish. */
  readonly drainDelayMs: number
  /** The name of the Compose container that the service stands for. */
  readonly containerName?: string
}

type Labels = Readonly<Record<string, string>>
type Reader = (value: string) => Partial<NetworkLabels> | undefined

export const containerNameLabel = 'skep.container-name'
export const publishAddrLabel = 'skep.publish-addr'

const balancings = ['roundrobin', 'sourcehash'] as const
const ingressModes = ['preserve', 'snat', 'local'] as const

const minIdleMs = 1000
const maxIdleMs = 7 * 24 * 60 * 60 * 1000
const maxDrainDelayMs = 60 * 60 * 1000
const maxPublishAddresses = 32

/** The parser of each label. `expected` describes the valid values in error messages. */
const readers: Readonly<Record<string, { readonly expected: string; readonly read: Reader }>> = {
  [containerNameLabel]: {
    expected: 'a name of letters, digits, dots, dashes and underscores',
    read: (containerName) => (/^[\w.-]+$/.test(containerName) ? { containerName } : undefined),
  },
  'skep.drain-delay': {
    expected: 'a duration of at most 1h such as 10s',
    read(value) {
      const drainDelayMs = readDurationMs(value, 0, maxDrainDelayMs)
      return drainDelayMs === undefined ? undefined : { drainDelayMs }
    },
  },
  'skep.ingress': {
    expected: ingressModes.join(', '),
    read(value) {
      const ingress = ingressModes.find((known) => known === value)
      return ingress && { ingress }
    },
  },
  'skep.lb': {
    expected: balancings.join(' or '),
    read(value) {
      const balancing = balancings.find((known) => known === value)
      return balancing && { balancing }
    },
  },
  'skep.lb.idle': {
    expected: 'a duration from 1s to 168h such as 15m',
    read(value) {
      const idleMs = readDurationMs(value, minIdleMs, maxIdleMs)
      return idleMs === undefined ? undefined : { idleMs }
    },
  },
  [publishAddrLabel]: {
    expected: `up to ${maxPublishAddresses} comma-separated addresses, subnets or interfaces (192.0.2.7, 10.0.0.0/8, eth0), and any for single ports (5432=127.0.0.1, 53/udp=eth0)`,
    read(value) {
      const publishAddr = value.split(',').map((part) => part.trim())
      const entries = publishAddr.map(splitEntry)
      const general = entries.filter(({ port }) => port === '')
      return general.length <= maxPublishAddresses && entries.every(({ addr }) => isPublishAddr(addr))
        ? { publishAddr }
        : undefined
    },
  },
}

/** The service labels that control how connections reach the containers. */
export const networkLabelNames: readonly string[] = Object.keys(readers)

const defaults: NetworkLabels = {
  balancing: 'roundrobin',
  ingress: 'preserve',
  publishAddr: [],
  drainDelayMs: 0,
}

/** Parses the network settings in a service's labels. @throws {SwarmError} InvalidArgument for a bad value. */
export function parseNetworkLabels(labels: Labels): NetworkLabels {
  let options = defaults
  for (const [name, { expected, read }] of Object.entries(readers)) {
    const value = labels[name]
    if (value === undefined) continue
    const found = read(value)
    if (found === undefined) {
      throw new SwarmError('InvalidArgument', `invalid label ${name}=${value}: want ${expected}`)
    }
    options = { ...options, ...found }
  }
  return options
}

/** Parses the network settings in stored labels. Ignores invalid values instead of throwing. */
export function networkLabelsOf(labels: Labels | undefined): NetworkLabels {
  let options = defaults
  for (const [name, { read }] of Object.entries(readers)) {
    const value = labels?.[name]
    if (value !== undefined) options = { ...options, ...read(value) }
  }
  return options
}

/**
 * Splits a `skep.publish-addr` entry, such as `53/udp=eth0`, into port and address. The protocol defaults to `tcp`. If
 * the entry has no port, `port` is empty.
 */
function splitEntry(entry: string): { readonly port: string; readonly addr: string } {
  const [, number, protocol = 'tcp', addr = entry] =
    /^(:?[1-9]\d{0,4})(?:\/(tcp|udp|sctp))?=(.*)$/.exec(entry) ?? []
  return { port: number === undefined ? '' : `${number}/${protocol}`, addr }
}

/**
 * Returns a lookup of the addresses at which a port is published. It prefers entries for the published port
 * (`5432=127.0.0.1`), then for the container port (`:5432=127.0.0.1`), then those without a port. An empty result means
 * all addresses.
 */
export function publishAddrsOfPorts(
  publishAddr: readonly string[],
): (published: number, target: number, protocol: string) => readonly string[] {
  const byPort = groupBy(publishAddr.map(splitEntry), ({ port }) => port)
  return (published, target, protocol) =>
    (
      byPort.get(`${published}/${protocol}`) ??
      byPort.get(`:${target}/${protocol}`) ??
      byPort.get('') ??
      []
    ).map(({ addr }) => addr)
}

function readDurationMs(value: string, minMs: number, maxMs: number): number | undefined {
  try {
    const ms = parseDurationMs(value)
    return ms >= minMs && ms <= maxMs ? ms : undefined
  } catch {
    // Drop the parse error: the caller's message, which describes the valid format, is more helpful.
    return undefined
  }
}

/**
 * Accepts ordinary interface names, though not every odd name that Linux allows. Text with only digits and dots is
 * rejected, because it is probably a mistyped IP address.
 */
export const isInterfaceName = (text: string): boolean => /^(?![\d.]+$)[a-zA-Z0-9][\w.@-]{0,14}$/.test(text)

function isPublishAddr(text: string): boolean {
  const [address = '', prefix, ...rest] = text.split('/')
  const version = isIP(address)
  if (version === 0) return isInterfaceName(text)
  if (prefix === undefined) return true
  return rest.length === 0 && /^\d{1,3}$/.test(prefix) && Number(prefix) <= (version === 4 ? 32 : 128)
}
