import { isIpv6 } from '../addresses.js'
import { getEntryId, type NetworkEntry, type KernelOperation } from '../netlink/entries.js'
import { filterEntries, type Entries } from './entries.js'
import { KernelError } from './kernel.js'
import { firstError, CommandError } from './command-runner.js'

/**
 * Collects the errors of optional settings in one network namespace: IPv6, broadcast, a single peer, and the deletion
 * of old connections. If the kernel refuses one of them, the error is only reported, and the rest of the desired state
 * still takes effect.
 */
export class Refusals {
  /** One message for each refused peer, and for each other refused part. */
  readonly #messages = new Map<string, string>()
  /** The IDs of the refused entries. */
  readonly #ids = new Set<string>()

  get messages(): readonly string[] {
    return [...this.#messages.values()]
  }

  /**
   * Waits for `work`, and records the kernel's refusal instead of throwing.
   * @param part the words that follow "cannot" in the message.
   * @throws {CommandError} if a command is missing or was killed.
   */
  async tolerate(part: string, work: Promise<void>): Promise<void> {
    try {
      await work
    } catch (error) {
      const isRefusal =
        error instanceof CommandError ? error.exitCode !== undefined : error instanceof KernelError
      if (!isRefusal) throw error
      this.#messages.set(part, `cannot ${part}: ${firstError(error)}`)
    }
  }

  /**
   * Records a failed operation if it is optional, which means that it adds a single peer or concerns IPv6.
   * @returns false if the operation is not optional, so that the caller must treat the failure as an error.
   */
  accept({ verb, entry }: KernelOperation, { message }: KernelError): boolean {
    if (entry === undefined) return false
    if (entry.kind === 'fdb entry' && verb === 'set')
      this.#messages.set(getEntryId(entry), `no traffic goes to another node: ${message}`)
    else if (!isOfIpv6(entry)) return false
    else if (!this.#messages.has('IPv6')) this.#messages.set('IPv6', `cannot set up IPv6: ${message}`)
    this.#ids.add(getEntryId(entry))
    return true
  }

  /** Omits the refused entries, so that they are not reported as drift. */
  without(entries: Entries): Entries {
    return filterEntries(entries, (_, id) => !this.#ids.has(id))
  }
}

function isOfIpv6(entry: NetworkEntry): boolean {
  if (entry.kind === 'sysctl') return entry.key.startsWith('net.ipv6.')
  if (entry.kind === 'rule') return entry.family === 6
  if (entry.kind === 'route') return isIpv6(entry.destination)
  return 'address' in entry && isIpv6(entry.address)
}
