import { createHash } from 'node:crypto'
import { closeSync, existsSync, readFileSync } from 'node:fs'
import { libc } from '../../../env/libc.js'

const SOCK_RAW_CLOEXEC = 3 | 0x8_0000
const IPPROTO_RAW = 255
const SO_GET_INFO = 64
const SO_GET_ENTRIES = 65
/** Size of `struct ipt_getinfo`, whose last field is the size of the rules. */
const infoBytes = 84
/** Offsets in `struct ipt_get_entries`, which holds the table's name, the size, and the rules. */
const entries = { sizeAt: 32, rulesAt: 40 }
const counterBytes = 16
/** Maximum size of a table whose rules are read on each check. For larger ones, only size and layout are compared. */
const maxRuleBytes = 131_072

/** `nextAt` and `countersAt` are the offsets of `next_offset` and `counters` in `ipt_entry` and `ip6t_entry`. */
const families = [
  { names: 'ip_tables_names', domain: 2, level: 0, nextAt: 90, countersAt: 96 },
  { names: 'ip6_tables_names', domain: 10, level: 41, nextAt: 142, countersAt: 152 },
] as const
type Family = (typeof families)[number]

/**
 * Notices changes of the `filter` tables of iptables-legacy by polling and hashing them, because the kernel sends no
 * notifications for these tables.
 */
export class LegacyIptables {
  #used: readonly Family[] = []
  #fingerprint = ''

  /** Whether the host had an iptables-legacy `filter` table when `findTables` last ran. */
  get isUsed(): boolean {
    return this.#used.length > 0
  }

  /**
   * Checks which iptables-legacy tables exist. Only those may be read: reading a missing table creates it, and
   * iptables-nft then prints warnings.
   */
  findTables(): void {
    this.#used = families.filter(({ names }) => {
      const path = `/proc/thread-self/net/${names}`
      return existsSync(path) && /^filter$/m.test(readFileSync(path, 'utf8'))
    })
  }

  /** Makes the next `hasChanged` return true. */
  invalidate(): void {
    this.#fingerprint = ''
  }

  /** Whether the rules have changed since the last call. */
  hasChanged(): boolean {
    const before = this.#fingerprint
    const hash = createHash('sha256')
    for (const family of this.#used) hash.update(this.#read(family))
    this.#fingerprint = hash.digest('base64')
    return this.#fingerprint !== before
  }

  #read({ domain, level, nextAt, countersAt }: Family): Buffer {
    const fd = libc.socket(domain, SOCK_RAW_CLOEXEC, IPPROTO_RAW)
    const get = (option: number, value: Buffer) => {
      value.write('filter')
      return libc.getsockopt(fd, level, option, value, Int32Array.of(value.length)) === 0
    }
    try {
      const info = Buffer.alloc(infoBytes)
      get(SO_GET_INFO, info)
      const size = info.readUInt32LE(infoBytes - 4)
      if (size > maxRuleBytes) return info
      const table = Buffer.alloc(entries.rulesAt + size)
      table.writeUInt32LE(size, entries.sizeAt)
      // Reading the entries fails if the table's size has changed since it was queried above.
      if (!get(SO_GET_ENTRIES, table)) return info
      // Zero each rule's packet and byte counters, so that traffic does not look like a change.
      for (let at = entries.rulesAt; at < table.length; at += table.readUInt16LE(at + nextAt))
        table.fill(0, at + countersAt, at + countersAt + counterBytes)
      return table
    } finally {
      closeSync(fd)
    }
  }
}
