import { isSame } from '../apply/compare.js'
import type { Entries } from '../apply/entries.js'
import { getEntryId, type NetworkEntry } from '../netlink/entries.js'
import type { EntryEvent, LinkEvent } from '../netlink/route-events.js'

/**
 * Collects the addresses, routes and other network entries that the kernel reports as changed, with their latest
 * values. Comparing just these with what skepd configured detects outside changes without rereading the whole network
 * namespace.
 */
export class EntryChanges {
  readonly #isHost: boolean
  readonly #isOurs: (device: string) => boolean
  /** The latest state of each changed entry, by ID. `isDeleted` means that Skep's entry is no longer in the kernel. */
  readonly #changes = new Map<string, { readonly entry: NetworkEntry; readonly isDeleted: boolean }>()
  /** Devices whose IPv4 routes the kernel may have dropped. It sends no notification for those. */
  readonly #flushed = new Set<string>()
  /**
   * The devices in `#flushed` that went down. The other devices in `#flushed` have lost an IPv4 address, and lose their
   * routes only if it was their last one.
   */
  readonly #downed = new Set<string>()

  /** @param hostDevices Skep's devices, if this is the host's namespace, which also has other processes' entries. */
  constructor(hostDevices?: ReadonlySet<string>) {
    this.#isHost = hostDevices !== undefined
    this.#isOurs = (device) => hostDevices?.has(device) ?? device !== 'lo'
  }

  get isEmpty(): boolean {
    return this.#changes.size + this.#flushed.size === 0
  }

  /** @param before the previous event for the same network device. */
  addLink(link: LinkEvent, before: LinkEvent | undefined): void {
    if (before !== undefined && before.name !== link.name)
      this.addLink({ ...before, isDeleted: true, isUp: false }, before)
    const { name, isDeleted, isUp, entries } = link
    if (!this.#isOurs(name)) return
    if (before?.isUp === true && !isUp) {
      this.#downed.add(name)
      this.#flush(name)
    }
    for (const entry of entries) this.#set(entry, isDeleted)
  }

  add({ entry, origin, isDeleted }: EntryEvent): void {
    if (entry.kind === 'rule') {
      if (origin === 'own') this.#set(entry, isDeleted)
    } else if (entry.kind === 'route') {
      // In the host's namespace, another process's route may have replaced Skep's, so record Skep's as missing.
      if (origin !== 'automatic') this.#set(entry, isDeleted || (origin === 'foreign' && this.#isHost))
    } else if (this.#isOurs(entry.device)) {
      if (entry.kind === 'address' && isDeleted && !entry.address.includes(':')) this.#flush(entry.device)
      this.#set(entry, isDeleted)
    }
  }

  /** Returns the ID of the first changed entry that no longer matches what skepd configured (`applied`), if any. */
  firstDifference(applied: Entries): string | undefined {
    for (const [id, { entry, isDeleted }] of this.#changes)
      if (!isSame(applied.get(id), isDeleted ? undefined : entry)) return id
    if (this.#flushed.size === 0) return undefined
    const flushed = new Set(this.#flushed)
    for (const [id, entry] of applied) {
      const isKept = entry.kind === 'address' && !entry.address.includes(':') && !this.#changes.has(id)
      if (isKept && !this.#downed.has(entry.device)) flushed.delete(entry.device)
    }
    for (const [id, { kind, device }] of applied)
      if (kind === 'route' && flushed.has(device) && !this.#changes.has(id)) return id
    return undefined
  }

  #set(entry: NetworkEntry, isDeleted: boolean): void {
    this.#changes.set(getEntryId(entry), { entry, isDeleted })
  }

  #flush(device: string): void {
    this.#flushed.add(device)
    for (const [id, { entry, isDeleted }] of this.#changes)
      if (entry.kind === 'route' && entry.device === device && !isDeleted) this.#changes.delete(id)
  }
}
