import { isIpv6 } from '../addresses.js'
import type { ConntrackEntry } from '../netlink/conntrack.js'
import type { UdpDestination, DesiredNamespace } from '../plan/desired.js'
import { isTranslated } from './connections.js'
import { wrapInNamespace, type Kernel } from './kernel.js'

/**
 * Deletes the conntrack entries of UDP flows that started before a NAT rule was added. The kernel chooses a flow's NAT
 * on its first packet, and a UDP flow lives as long as packets keep coming, so the new rule would never apply to it.
 *
 * Behaviour: moby libnetwork/drivers/bridge, clearConntrackEntries.
 */
export class UdpFlows {
  readonly #name: string | undefined
  readonly #kernel: Kernel
  /** The NAT destinations as of the last `update`. Their stale conntrack entries have already been deleted. */
  #known: readonly UdpDestination[] = []

  /** @param name the namespace's name, or undefined for the host's namespace. */
  constructor(name: string | undefined, kernel: Kernel) {
    this.#name = name
    this.#kernel = kernel
  }

  /** Makes the next `update` recheck the flows to all destinations. Call it if the NAT rules were missing or wrong. */
  invalidate(): void {
    this.#known = []
  }

  /** Deletes the conntrack entries that conflict with the new NAT rules. Call it after loading those rules. */
  async update({ udpDestinations = [] }: DesiredNamespace): Promise<void> {
    const added = without(udpDestinations, this.#known)
    // On the host, also delete the flows to ports that are no longer published. They would otherwise keep their old NAT
    // for as long as packets arrive.
    const removed = this.#name === undefined ? without(this.#known, udpDestinations) : []
    if (added.length + removed.length > 0) await this.#forget(added, removed)
    this.#known = udpDestinations
  }

  async #forget(added: readonly UdpDestination[], removed: readonly UdpDestination[]): Promise<void> {
    const isAdded = leadsTo(added)
    const isRemoved = leadsTo(removed.map((destination) => ({ ...destination, address: undefined })))
    const flows = await this.#kernel.connections(
      this.#name,
      (flow) => flow.protocol === 'udp' && (isTranslated(flow) ? isRemoved(flow) : isAdded(flow)),
    )
    if (flows.length === 0) return
    // Spare outgoing flows that merely use the same port on another machine, because they need their masquerading.
    const own = await this.#ownAddresses()
    const isNamed = leadsTo(added.filter(({ address }) => address !== undefined))
    const stale = flows.filter(
      (flow) => isTranslated(flow) || isNamed(flow) || own.has(flow.original.to.address),
    )
    await this.#kernel.deleteConnections(this.#name, stale)
  }

  async #ownAddresses(): Promise<ReadonlySet<string>> {
    const listed = await this.#kernel.run(...wrapInNamespace(this.#name, 'ip', ['-o', 'addr', 'show']))
    return new Set(listed.match(/(?<= inet6? )[^\s/]+/g))
  }
}

/** Returns a test for whether a flow was originally addressed to one of these destinations. */
function leadsTo(destinations: readonly UdpDestination[]): (flow: ConntrackEntry) => boolean {
  const keys = new Set(destinations.map(({ family, address = family, port = '*' }) => `${address} ${port}`))
  return ({ original: { to } }) => {
    const family = isIpv6(to.address) ? 'ipv6' : 'ipv4'
    return [`${to.address} *`, `${to.address} ${to.port}`, `${family} ${to.port}`].some((key) =>
      keys.has(key),
    )
  }
}

function without<T>(all: readonly T[], others: readonly T[]): readonly T[] {
  const known = new Set(others.map((target) => JSON.stringify(target)))
  return all.filter((target) => !known.has(JSON.stringify(target)))
}
