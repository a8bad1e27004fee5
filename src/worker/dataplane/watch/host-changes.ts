import { isOurHostDevice } from '../apply/kernel.js'
import { getEntryId } from '../netlink/entries.js'
import { hostMac } from '../plan/uplink.js'
import { isEngineChain } from '../user-rules/iptables-listing.js'
import { isManagedTable } from '../user-rules/nftables-listing.js'
import type { NftEvent } from './nft-events.js'
import type { EntryEvent, LinkEvent } from '../netlink/route-events.js'

/** Detects when other processes change host settings that Skep depends on: links, addresses, routes and firewalls. */

/** Whether a device is Skep's own or a container's veth end. Such devices appear and disappear with each container. */
const isOfContainer = (link: LinkEvent) => /^(veth|skc)/.test(link.name) || isOurHostDevice(link)

/** Whether a link event affects how the host reaches other nodes. New links are ignored until they get an address. */
export function changesUnderlay(link: LinkEvent, before: LinkEvent | undefined): boolean {
  // The gateway namespace has created its link to the host, whose end now needs its addresses.
  if (before === undefined) return link.mac === hostMac
  if (isOfContainer(link)) return false
  // Gaining a carrier matters, because Node.js lists a link's addresses only while it has one.
  if (link.isRunning && !before.isRunning) return true
  return link.name !== before.name || link.mtu !== before.mtu || link.isUp !== before.isUp
}

/** Recognises changes of the host's addresses, routes and routing rules. */
export class HostRouting {
  readonly #addresses = new Set<string>()

  isChangedBy({ entry, isDeleted, origin }: EntryEvent): boolean {
    if (origin === 'own') return false
    if (entry.kind !== 'address') return origin !== undefined
    const key = getEntryId(entry)
    if (isDeleted) {
      this.#addresses.delete(key)
      return true
    }
    // Ignores known addresses, because each router advertisement renews them and causes another event.
    const isNew = !this.#addresses.has(key)
    this.#addresses.add(key)
    return isNew
  }
}

/** Whether an nftables event may affect Skep's rules in iptables, or the user's rules for forwarded packets. */
export function changesFilters(event: NftEvent): boolean {
  if (event.kind === 'commit') return false
  const [family = '', table = ''] = event.table.split(' ')
  if (family === 'other' || isManagedTable(table) || /^ip6? (nat|raw|mangle)$/.test(event.table)) return false
  return !isEngineChain(event.chain) || event.chain.startsWith('DOCKER-ISOLATION-')
}

/**
 * Whether an nftables event may mean that a firewall such as firewalld has reloaded, and must be told about Skep's
 * interfaces again. Ignores the chains that iptables manages, which have upper-case names.
 */
export function changesFirewall(event: NftEvent): boolean {
  if (event.kind === 'commit' || event.kind === 'other' || / skep(_probe)?$/.test(event.table)) return false
  return !(/^ip6? (filter|nat|raw|mangle)$/.test(event.table) && /^[A-Z]/.test(event.chain))
}
