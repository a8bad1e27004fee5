import { isInSubnet, parseIp, parseIpSubnet } from '../../../model/networks/ip.js'
import type { AddressUse } from '../plan/desired.js'
import { isOneOf, resetConnections, type AddressTest } from './connections.js'
import type { Kernel } from './kernel.js'

/**
 * Deletes the conntrack entries of a container's address before another container gets that address. Packets of a known
 * connection pass all firewall rules, so they would reach the new container on any port.
 *
 * Callers do not report removals. Each desired state names the owner of each address, and `forget` looks for owners
 * that have changed. Once after skepd starts, `forget` also deletes the entries of all unused addresses (the sweep). So
 * assigning a free address later needs no search of the conntrack table.
 */
export class StaleConnections {
  readonly #name: string | undefined
  readonly #kernel: Kernel
  #owners: AddressUse['owners'] = new Map()
  /** False while the kernel may have entries of containers that only an earlier skepd knew. */
  #isSwept = false
  /** The addresses that may have entries of a former owner. */
  readonly #dirty = new Set<string>()

  /** @param name the namespace's name, or undefined for the host's namespace. */
  constructor(name: string | undefined, kernel: Kernel) {
    this.#name = name
    this.#kernel = kernel
  }

  /**
   * Call this before a new container with these addresses enters the desired state. If the sweep has not run yet, it
   * would otherwise see the addresses as used, and keep their stale entries.
   */
  handOut(addresses: readonly string[]): void {
    if (!this.#isSwept) for (const address of addresses) this.#dirty.add(address)
  }

  isDirty(address: string): boolean {
    return this.#dirty.has(address)
  }

  /**
   * Deletes the entries of former owners. Call it after the rules that pointed to them are gone.
   * @param use undefined if the owners are not known.
   */
  async forget(use: AddressUse | undefined): Promise<void> {
    if (use !== undefined) {
      for (const [address, owner] of this.#owners)
        if (use.owners.get(address) !== owner) this.#dirty.add(address)
      this.#owners = use.owners
    }
    const dirty = [...this.#dirty]
    const isUnused = use === undefined || this.#isSwept ? undefined : matchUnused(use)
    if (dirty.length === 0 && isUnused === undefined) return
    const isDirty = isOneOf(dirty)
    await resetConnections(
      this.#kernel,
      this.#name,
      (connection) => isDirty(connection) || isUnused?.(connection) === true,
    )
    for (const address of dirty) this.#dirty.delete(address)
    this.#isSwept ||= use !== undefined
  }
}

function matchUnused({ subnets, owners }: AddressUse): AddressTest {
  const pools = subnets.flatMap((text) => parseIpSubnet(text) ?? [])
  const hasOwner = isOneOf(owners.keys())
  return (text) => {
    const address = hasOwner(text) ? undefined : parseIp(text)
    return address !== undefined && pools.some((pool) => isInSubnet(pool, address))
  }
}
