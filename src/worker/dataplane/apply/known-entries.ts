import type { DesiredEntries, DesiredNamespace } from '../plan/desired.js'
import { changesBetween, withoutDevices, type Changes } from './compare.js'
import { desiredEntries, type Entries } from './entries.js'

type Kind = keyof Entries

/**
 * Remembers the routes, addresses and other entries that skepd has applied to a network namespace, and computes the
 * changes needed to reach a new desired state. To save time, it skips any of the desired state's `groups` that is the
 * same object as last time.
 */
export class KnownEntries {
  readonly #entries: Record<Kind, Map<string, string>>
  /** The desired state that was applied last. If undefined, the next one is compared in full. */
  #plan: DesiredNamespace | undefined

  constructor(entries: Entries) {
    this.#entries = byKind((kind) => new Map(entries[kind]))
  }

  /** A live view of the entries: `advance` and `dropDevice` modify it. */
  get entries(): Entries {
    return this.#entries
  }

  /** Makes the next `advance` compare every route, address and so on, even those it would skip as unchanged. */
  doubtGroups(): void {
    this.#plan = undefined
  }

  /** Removes all entries that refer to a deleted device, as the kernel has done. */
  dropDevice(device: string): void {
    const words = `dev ${device}`
    const { sysctls, addresses, routes, neighbours } = this.#entries
    for (const key of sysctls.keys()) if (key.includes(`.${device}.`)) sysctls.delete(key)
    for (const entries of [addresses, neighbours])
      for (const key of entries.keys()) if (key.endsWith(words)) entries.delete(key)
    for (const [key, value] of routes) if (value === words) routes.delete(key)
  }

  /**
   * Records `desired` as the namespace's new state, and returns the changes needed to bring the kernel in line with it.
   * @param absent devices to leave out, along with their addresses, routes and other entries.
   */
  advance(desired: DesiredNamespace, absent: ReadonlySet<string>): Changes {
    const last = this.#plan
    // Compares every entry if the links have changed, because a recreated link loses its routes and addresses.
    const isPartial = last !== undefined && JSON.stringify(last.links) === JSON.stringify(desired.links)
    const next = withoutDevices(desiredEntries(isPartial ? withoutGroupsOf(last, desired) : desired), absent)
    const before = isPartial
      ? this.#replacedBy(next, desiredEntries(withoutGroupsOf(desired, last)))
      : this.#entries
    const changes = changesBetween(before, next)
    byKind((kind) => {
      for (const key of before[kind].keys()) if (!next[kind].has(key)) this.#entries[kind].delete(key)
      for (const [key, value] of next[kind]) this.#entries[kind].set(key, value)
    })
    this.#plan = desired
    return changes
  }

  /**
   * Returns the currently applied entries that an update will remove or overwrite.
   * @param next the entries that the update sets.
   * @param old the entries that the update drops. One that has already been overwritten with another value is ignored.
   */
  #replacedBy(next: Entries, old: Entries): Entries {
    return byKind((kind) => {
      const known = this.#entries[kind]
      const replaced = new Map([...old[kind]].filter(([key, value]) => known.get(key) === value))
      for (const key of next[kind].keys()) {
        const value = known.get(key)
        if (value !== undefined) replaced.set(key, value)
      }
      return replaced
    })
  }
}

function withoutGroupsOf(other: DesiredNamespace, plan: DesiredNamespace): DesiredNamespace {
  const shared = new Set<Partial<DesiredEntries>>(other.groups)
  return { ...plan, groups: (plan.groups ?? []).filter((group) => !shared.has(group)) }
}

const byKind = <T>(valueOf: (kind: Kind) => T): Record<Kind, T> => ({
  links: valueOf('links'),
  mtus: valueOf('mtus'),
  sysctls: valueOf('sysctls'),
  addresses: valueOf('addresses'),
  routes: valueOf('routes'),
  neighbours: valueOf('neighbours'),
  forwarding: valueOf('forwarding'),
  rules4: valueOf('rules4'),
  rules6: valueOf('rules6'),
})
