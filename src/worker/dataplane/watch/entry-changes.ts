import type { Entries } from '../apply/entries.js'
import type { EntryEvent, LinkEvent } from './route-events.js'

type Kind = Exclude<keyof Entries, 'sysctls'>

interface Change {
  readonly kind: Kind
  readonly key: string
  /** The entry's new value, or undefined if Skep's entry is no longer in the kernel. */
  readonly value: string | undefined
  readonly device: string
}

/**
 * Collects the addresses, routes and other network entries that the kernel reports as changed, with their latest
 * values. Comparing just these with what skepd configured detects outside changes without rereading the whole network
 * namespace.
 */
export class EntryChanges {
  readonly #isHost: boolean
  readonly #isOurs: (device: string) => boolean
  readonly #changes = new Map<string, Change>()
  /** Devices whose IPv4 routes the kernel may have dropped. It sends no notification for those. */
  readonly #flushed = new Set<string>()

  /** @param hostDevices Skep's devices, if this is the host's namespace, which also has other programs' entries. */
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
    const { name, isDeleted, isUp, words, mtu } = link
    if (!this.#isOurs(name)) return
    if (before?.isUp === true && !isUp) this.#flush(name)
    if (words === undefined) return
    this.#set({ kind: 'links', key: name, value: isDeleted ? undefined : words, device: name })
    this.#set({ kind: 'mtus', key: name, value: isDeleted ? undefined : mtu, device: name })
  }

  add(event: EntryEvent): void {
    const { kind, origin, device, key, value } = event
    if (origin === undefined) {
      if (!this.#isOurs(device)) return
      if (kind === 'addresses' && value === undefined && !key.includes(':')) this.#flush(device)
      this.#set(event)
      return
    }
    const isCompared = origin === 'own' || (kind === 'routes' && origin === 'foreign' && !this.#isHost)
    if (isCompared) this.#set(event)
    // Another program's route may have replaced Skep's route to the same destination, so record Skep's as missing.
    else if (kind === 'routes' && origin === 'foreign') this.#set({ ...event, value: undefined })
  }

  /** Returns the ID of the first changed entry that no longer matches what skepd configured (`applied`), if any. */
  firstDifference(applied: Entries): string | undefined {
    for (const [id, { kind, key, value }] of this.#changes) if (applied[kind].get(key) !== value) return id
    if (this.#flushed.size === 0) return undefined
    for (const [key, words] of applied.routes) {
      const id = `routes ${key}`
      if (this.#flushed.has(/dev (\S+)/.exec(words)?.[1] ?? '') && !this.#changes.has(id)) return id
    }
    return undefined
  }

  #set(change: Change): void {
    this.#changes.set(`${change.kind} ${change.key}`, change)
  }

  #flush(device: string): void {
    this.#flushed.add(device)
    for (const [id, change] of this.#changes)
      if (change.kind === 'routes' && change.device === device) this.#changes.delete(id)
  }
}
