import { isDeepStrictEqual } from 'node:util'
import type { DataPathEndpoint, DataPathService } from '../../../model/networks/data-path.js'
import type { DnsConfig, DnsSandbox, Zone } from './config.js'

/**
 * Computes and applies differences between DNS configurations, so that skepd sends the DNS processes only what has
 * changed. A zone holds the names of one network, and a sandbox is a container's network namespace.
 */

/** The difference between two DNS configurations. It holds only the entries that changed. */
export interface DnsChange {
  /** Keyed by network ID. */
  readonly zones: RowChanges<ZoneChange>
  /** Keyed by the path of the sandbox's network namespace. */
  readonly sandboxes: RowChanges<DnsSandbox>
}

interface RowChanges<T> {
  /** Entries that were added or changed. */
  readonly put: readonly T[]
  /** The keys of the entries that were removed. */
  readonly removed: readonly string[]
}

interface ZoneChange extends Pick<Zone, 'networkId' | 'name'> {
  readonly endpoints: RowChanges<DataPathEndpoint>
  readonly services: RowChanges<DataPathService>
}

const getId = ({ id }: { readonly id: string }) => id

/**
 * Computes the difference between two DNS configurations. A zone, endpoint, service or sandbox that is the same object
 * in both is treated as unchanged.
 */
export function diffDns(before: DnsConfig, after: DnsConfig): DnsChange {
  const known = new Map(before.zones.map((zone) => [zone.networkId, zone]))
  const put = after.zones.flatMap((zone) => {
    const old = known.get(zone.networkId)
    known.delete(zone.networkId)
    if (old === zone) return []
    const endpoints = diffRows(old?.endpoints ?? [], zone.endpoints, getId)
    const services = diffRows(old?.services ?? [], zone.services, getId)
    const isSame = old?.name === zone.name && isEmpty(endpoints) && isEmpty(services)
    return isSame ? [] : { ...zone, endpoints, services }
  })
  return {
    zones: { put, removed: [...known.keys()] },
    sandboxes: diffRows(before.sandboxes, after.sandboxes, ({ path }) => path),
  }
}

export const changesNothing = ({ zones, sandboxes }: DnsChange): boolean =>
  isEmpty(zones) && isEmpty(sandboxes)

const isEmpty = ({ put, removed }: RowChanges<unknown>) => put.length + removed.length === 0

function diffRows<T>(before: readonly T[], after: readonly T[], keyOf: (row: T) => string): RowChanges<T> {
  const known = new Map(before.map((row) => [keyOf(row), row]))
  const put = after.filter((row) => {
    const old = known.get(keyOf(row))
    known.delete(keyOf(row))
    return old !== row && !isDeepStrictEqual(old, row)
  })
  return { put, removed: [...known.keys()] }
}

/** The current DNS configuration, built by applying changes. Unchanged zones keep their object identity. */
export class DnsState {
  readonly #zones = new Map<string, Zone>()
  readonly #sandboxes = new Map<string, DnsSandbox>()

  /** Keyed by network ID. */
  get zones(): ReadonlyMap<string, Zone> {
    return this.#zones
  }

  /** Keyed by the path of the sandbox's network namespace. */
  get sandboxes(): ReadonlyMap<string, DnsSandbox> {
    return this.#sandboxes
  }

  apply({ zones, sandboxes }: DnsChange): void {
    for (const id of zones.removed) this.#zones.delete(id)
    for (const change of zones.put) {
      const old = this.#zones.get(change.networkId)
      this.#zones.set(change.networkId, {
        ...change,
        endpoints: applyRowChanges(old?.endpoints ?? [], change.endpoints),
        services: applyRowChanges(old?.services ?? [], change.services),
      })
    }
    for (const path of sandboxes.removed) this.#sandboxes.delete(path)
    for (const sandbox of sandboxes.put) this.#sandboxes.set(sandbox.path, sandbox)
  }
}

function applyRowChanges<T extends { readonly id: string }>(
  rows: readonly T[],
  { put, removed }: RowChanges<T>,
): readonly T[] {
  const outdated = new Set([...removed, ...put.map(getId)])
  return [...rows.filter(({ id }) => !outdated.has(id)), ...put]
}
