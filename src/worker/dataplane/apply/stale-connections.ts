import { forgetConnections } from './connections.js'
import type { Kernel } from './kernel.js'

/**
 * Deletes the conntrack entries of removed containers. Each search scans the whole conntrack table, which takes about
 * 10 ms even when it is empty. So addresses that no rule ever forwarded to are skipped.
 */
export class StaleConnections {
  readonly #name: string | undefined
  readonly #kernel: Kernel
  readonly #targets = new Set<string>()
  readonly #gone = new Set<string>()

  /** @param name the namespace's name, or undefined for the host's namespace. */
  constructor(name: string | undefined, kernel: Kernel) {
    this.#name = name
    this.#kernel = kernel
  }

  /** Records the addresses that nftables rules forward connections to, now or possibly in the past. */
  addTargets(addresses: Iterable<string>): void {
    for (const address of addresses) this.#targets.add(address)
  }

  /** Records that the containers with these addresses were removed. */
  addGone(addresses: Iterable<string>): void {
    for (const address of addresses) if (this.#targets.delete(address)) this.#gone.add(address)
  }

  /** Deletes the conntrack entries of removed containers. Call it after the rules that pointed to them are gone. */
  async forget(): Promise<void> {
    if (this.#gone.size > 0 && this.#kernel.mayHaveConnections(this.#name))
      await forgetConnections(this.#kernel, this.#name, [...this.#gone])
    this.#gone.clear()
  }
}
