import { attributeText, decodeAttributes, type NetlinkMessage } from '../netlink/messages.js'

/** Decodes nftables notifications, which also cover iptables-nft. */

/** The netlink multicast group for nftables changes, `NFNLGRP_NFTABLES`. */
export const nftGroups = [7]
/** Receive buffer size that holds several thousand notifications. The kernel allocates memory only for unread ones. */
export const notificationBytes = 4 << 20

export type NftEvent =
  /** Marks the end of a transaction, after the events for its changes. */
  | { readonly kind: 'commit' }
  | {
      readonly kind: 'table' | 'chain' | 'rule' | 'other'
      /** The table's family and name, such as `inet skep`. */
      readonly table: string
      /** The chain's name. Empty unless the event is about a chain or a rule. */
      readonly chain: string
    }

const NFT_MSG_NEWGEN = 15
/** Maps each nftables message type (`NFT_MSG_NEW…`, `…DEL…`, `…DESTROY…`) to the kind of object it is about. */
const kinds: Readonly<Record<number, 'table' | 'chain' | 'rule'>> = {
  0: 'table',
  2: 'table',
  26: 'table',
  3: 'chain',
  5: 'chain',
  27: 'chain',
  6: 'rule',
  8: 'rule',
  28: 'rule',
}
const families: Readonly<Record<number, string>> = { 1: 'inet', 2: 'ip', 10: 'ip6' }
const nfgenmsgBytes = 4
/** The attribute that holds the table's name. It is the same for all kinds of objects. */
const tableAttribute = 1
const chainAttributes = { table: 0, chain: 3, rule: 2, other: 0 }

export function decodeNftEvent({ type, payload }: NetlinkMessage): NftEvent {
  if ((type & 0xff) === NFT_MSG_NEWGEN) return { kind: 'commit' }
  const kind = kinds[type & 0xff] ?? 'other'
  const attributes = decodeAttributes(payload, nfgenmsgBytes)
  return {
    kind,
    table: `${families[payload.readUInt8(0)] ?? 'other'} ${attributeText(attributes.get(tableAttribute))}`,
    chain: attributeText(attributes.get(chainAttributes[kind])),
  }
}

/** Counts the nftables transactions that change any of the given tables. */
export class TransactionCounter {
  readonly #tables: readonly string[]
  #isTouched = false
  #count = 0

  /** @param tables the family and name of each table, such as `inet skep`. */
  constructor(tables: readonly string[]) {
    this.#tables = tables
  }

  get count(): number {
    return this.#count
  }

  add(event: NftEvent): void {
    if (event.kind !== 'commit') {
      this.#isTouched ||= this.#tables.includes(event.table)
      return
    }
    if (this.#isTouched) this.#count++
    this.#isTouched = false
  }

  /** Returns the number of transactions counted since the last call. */
  take(): number {
    const count = this.#count
    this.#count = 0
    return count
  }
}
