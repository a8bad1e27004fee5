import type { NetworkEntry } from '../netlink/entries.js'
import type { DesiredEntries, DesiredNamespace } from '../plan/desired.js'
import { changesBetween, isSame, withoutDevices, type Changes } from './compare.js'
import { desiredEntries, filterEntries, type Entries } from './entries.js'

/**
 * Remembers the routes, addresses and other entries that skepd has applied to a network namespace, and computes the
 * changes needed to reach a new desired state. To save time, it skips any of the desired state's `groups` that is the
 * same object as last time.
 */
export class KnownEntries {
  readonly #entries: Map<string, NetworkEntry>
  /** The desired state that was applied last. If undefined, the next one is compared in full. */
  #plan: DesiredNamespace | undefined

  constructor(entries: Entries) {
    this.#entries = new Map(entries)
  }

  /** A live view of the entries: `advance` and `dropDevice` modify it. */
  get entries(): Entries {
    return this.#entries
  }

  /** Makes the next `advance` compare every route, address and so on, even those it would skip as unchanged. */
  invalidateGroups(): void {
    this.#plan = undefined
  }

  /** Removes all entries that refer to a deleted device, as the kernel has done. */
  dropDevice(device: string): void {
    for (const [id, entry] of this.#entries) if (entry.device === device) this.#entries.delete(id)
  }

  /**
   * Records `desired` as the namespace's new state, and returns the changes needed to bring the kernel in line with it.
   * @param absent devices to leave out, along with their addresses, routes and other entries.
   */
  advance(desired: DesiredNamespace, absent: ReadonlySet<string>): Changes {
    const last = this.#plan
    // Compares every entry if the links have changed, because a recreated link loses its routes and addresses.
    const isPartial = last !== undefined && JSON.stringify(last.links) === JSON.stringify(desired.links)
    const next = withoutDevices(
      desiredEntries(isPartial ? withoutSharedGroups(last, desired) : desired),
      absent,
    )
    const before = isPartial
      ? this.#replacedBy(next, desiredEntries(withoutSharedGroups(desired, last)))
      : this.#entries
    const changes = changesBetween(before, next)
    for (const id of before.keys()) if (!next.has(id)) this.#entries.delete(id)
    for (const [id, entry] of next) this.#entries.set(id, entry)
    this.#plan = desired
    return changes
  }

  /**
   * Returns the currently applied entries that an update will remove or overwrite.
   * @param next the entries that the update sets.
   * @param old the entries that the update drops. Entries that already have another value are ignored.
   */
  #replacedBy(next: Entries, old: Entries): Entries {
    const replaced = new Map(filterEntries(old, (entry, id) => isSame(this.#entries.get(id), entry)))
    for (const id of next.keys()) {
      const known = this.#entries.get(id)
      if (known !== undefined) replaced.set(id, known)
    }
    return replaced
  }
}

function withoutSharedGroups(other: DesiredNamespace, plan: DesiredNamespace): DesiredNamespace {
  const shared = new Set<Partial<DesiredEntries>>(other.groups)
  return { ...plan, groups: (plan.groups ?? []).filter((group) => !shared.has(group)) }
}
