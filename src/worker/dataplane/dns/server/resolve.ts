import { isIPv4 } from 'node:net'
import type { Env } from '../../../../env/env.js'
import { groupBy } from '../../../../env/group-by.js'
import { memoize } from '../../../../env/memoize.js'
import type { Zone } from '../config.js'
import { buildDirectory } from './directory.js'
import type { DnsQuery } from './messages.js'

/** The container that sends a query. */
export interface DnsClient {
  /** The zones of the container's networks, in search order. */
  readonly zones: readonly Zone[]
  readonly taskId?: string | undefined
  /** The container's links, each as `name:alias`. An IPv4 address can take the place of the name. */
  readonly links?: readonly string[] | undefined
  /** True if this node is still waiting for its first DNS records since boot for one of the container's networks. */
  readonly lacksZones?: boolean
}

/**
 * The result of a DNS lookup. An array holds the values of the matching records, and is empty if the name exists but
 * has no records of the requested type. The other results are:
 * - `absent`: the name belongs to a service that has no containers.
 * - `unavailable`: the name may be on a network whose DNS records this node has not received yet.
 * - `unknown`: not a swarm name, but an upstream server may know it.
 */
export type Resolution = readonly string[] | 'absent' | 'unavailable' | 'unknown'

/**
 * Answers a container's DNS query from the records of its networks. The name may be qualified with a network name, as
 * in `web.mynet`.
 * Behaviour: libnetwork, `Sandbox.ResolveName`.
 */
export function resolve(
  client: DnsClient,
  { name, type }: Pick<DnsQuery, 'name' | 'type'>,
  env: Pick<Env, 'randomInt'>,
): Resolution {
  if (type === 'PTR') return resolvePointer(client.zones, name)
  const looksLikeService = /^(tasks\.)?[^.]+$/.test(name)
  // Leave record types such as TXT to the upstream server. A network alias can also be a public domain name, and an
  // ACME client may need that domain's real TXT records.
  if (type === 'other' && !looksLikeService) return 'unknown'

  const linked = client.links?.find((link) => link.endsWith(`:${name}`))?.split(':')[0]
  const addresses = linked !== undefined && isIPv4(linked) ? [linked] : lookUp(client, linked ?? name)
  if (addresses === 'unknown' && client.lacksZones === true && looksLikeService) return 'unavailable'
  if (typeof addresses === 'string') return addresses
  if (type !== 'A' && type !== 'AAAA') return []
  const ofFamily = addresses.filter((address) => address.includes(':') === (type === 'AAAA'))
  return shuffle(ofFamily, env)
}

function resolvePointer(zones: readonly Zone[], name: string): Resolution {
  for (const zone of zones) {
    const target = buildDirectory(zone).pointers.get(name)
    if (target !== undefined) return [target]
  }
  return 'unknown'
}

/**
 * Looks up a name, and prefers the client's own stack even while that service has no containers. Otherwise `db` could
 * resolve to another stack's database.
 */
function lookUp({ zones, taskId = '' }: DnsClient, name: string): Resolution {
  const own = search(filterOwnStack(zones, taskId), taskId, name)
  return own === 'unknown' ? search(zones, taskId, name) : own
}

function search(zones: readonly Zone[], taskId: string, name: string): Resolution {
  let result: Resolution = 'unknown'
  for (const [host, networkName] of splitIntoHostAndNetwork(name)) {
    for (const zone of zones) {
      if (networkName !== undefined && networkName !== zone.name.toLowerCase()) continue
      const { addresses, peerNames, ownNames } = buildDirectory(zone)
      const own = ownNames.get(taskId)
      if (own?.names.has(host) === true) return own.addresses
      const found = addresses.get(peerNames.get(taskId)?.has(host) ? `tasks.${host}` : host)
      if (found === undefined) continue
      if (found.length > 0) return found
      result = 'absent'
    }
  }
  return result
}

/**
 * Yields every way to split a DNS name into a host and a network. For `a.b.c`, these are `a.b.c` on any network, `a.b`
 * on network `c`, and `a` on network `b.c`.
 */
function* splitIntoHostAndNetwork(name: string): Iterable<readonly [host: string, network?: string]> {
  yield [name]
  for (let dot = name.lastIndexOf('.'); dot > 0; dot = name.lastIndexOf('.', dot - 1)) {
    yield [name.slice(0, dot), name.slice(dot + 1)]
  }
}

/** Shuffles in place (Fisher-Yates). This balances the load from clients that always use the first address. */
function shuffle(addresses: string[], env: Pick<Env, 'randomInt'>): readonly string[] {
  for (let last = addresses.length - 1; last > 0; last--) {
    const other = env.randomInt(last + 1)
    const moved = addresses[last]
    const taken = addresses[other]
    if (moved === undefined || taken === undefined) break
    addresses[last] = taken
    addresses[other] = moved
  }
  return addresses
}

/** Returns the parts of the zones that belong to a task's stack, in the same order. Empty if the task has no stack. */
function filterOwnStack(zones: readonly Zone[], taskId: string): readonly Zone[] {
  return zones.flatMap((zone) => partsByTask(zone).get(taskId) ?? [])
}

/** Splits a zone by stack. Maps each task's ID to a zone with only the services and tasks of its own stack. */
const partsByTask = memoize((zone: Zone): ReadonlyMap<string, Zone> => {
  const tasks = groupBy(zone.endpoints, ({ serviceId }) => serviceId)
  const parts = new Map<string, Zone>()
  for (const [stack, services] of groupBy(zone.services, (service) => service.stack)) {
    if (stack === undefined) continue
    const part = { ...zone, services, endpoints: services.flatMap(({ id }) => tasks.get(id) ?? []) }
    for (const { id } of part.endpoints) parts.set(id, part)
  }
  return parts
})
