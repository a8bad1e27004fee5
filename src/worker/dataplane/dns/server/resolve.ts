import type { Env } from '../../../../env/env.js'
import type { Zone } from '../config.js'
import { directoryOf } from './directory.js'
import type { DnsQuery } from './messages.js'

/** The container that sends a query. */
export interface DnsClient {
  /** The zones of the container's networks, in search order. */
  readonly zones: readonly Zone[]
  readonly taskId?: string | undefined
  /** The container's links, each as `name:alias`. */
  readonly links?: readonly string[] | undefined
  /** True if, since booting, this node has not received the DNS data for one of the container's networks. */
  readonly lacksZones?: boolean
}

/**
 * The result of a lookup: the values of the matching records, which are empty if the name exists only with other types,
 * or:
 * - `absent`: the name belongs to a service without containers.
 * - `unavailable`: the name may belong to a zone that is missing.
 * - `unknown`: an upstream server may know the name.
 */
export type Resolution = readonly string[] | 'absent' | 'unavailable' | 'unknown'

/**
 * Resolves a query in the client's zones. A name may end with a network's name (`web.mynet`).
 * Behaviour: libnetwork, `Sandbox.ResolveName`.
 */
export function resolve(
  client: DnsClient,
  { name, type }: Pick<DnsQuery, 'name' | 'type'>,
  env: Pick<Env, 'randomInt'>,
): Resolution {
  if (type === 'PTR') return pointer(client.zones, name)
  const looksLikeService = /^(tasks\.)?[^.]+$/.test(name)
  // Forward other record types upstream: an alias can be a public domain, whose TXT records an ACME client may need.
  if (type === 'other' && !looksLikeService) return 'unknown'

  const linked = client.links?.find((link) => link.endsWith(`:${name}`))?.split(':')[0]
  const addresses = lookUp(client, linked ?? name)
  if (addresses === 'unknown' && client.lacksZones === true && looksLikeService) return 'unavailable'
  if (typeof addresses === 'string') return addresses
  if (type !== 'A' && type !== 'AAAA') return []
  const ofFamily = addresses.filter((address) => address.includes(':') === (type === 'AAAA'))
  return shuffle(ofFamily, env)
}

function pointer(zones: readonly Zone[], name: string): Resolution {
  for (const zone of zones) {
    const target = directoryOf(zone).pointers.get(name)
    if (target !== undefined) return [target]
  }
  return 'unknown'
}

function lookUp({ zones, taskId = '' }: DnsClient, name: string): Resolution {
  let result: Resolution = 'unknown'
  for (const [host, networkName] of readings(name)) {
    for (const zone of zones) {
      if (networkName !== undefined && networkName !== zone.name.toLowerCase()) continue
      const { addresses, peerNames, ownNames } = directoryOf(zone)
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

/** Yields each split into host and network: `a.b.c` in any network, `a.b` in network `c`, `a` in network `b.c`. */
function* readings(name: string): Iterable<readonly [host: string, network?: string]> {
  yield [name]
  for (let dot = name.lastIndexOf('.'); dot > 0; dot = name.lastIndexOf('.', dot - 1)) {
    yield [name.slice(0, dot), name.slice(dot + 1)]
  }
}

/** Shuffles in place (Fisher-Yates), which spreads the clients that always use the first address. */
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
