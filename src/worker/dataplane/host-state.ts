import { isDeepStrictEqual } from 'node:util'
import { SerialQueue } from '../../env/serial-queue.js'
import type { NetworkTables } from '../../model/networks/data-path.js'
import { Iptables } from './apply/iptables.js'
import type { Kernel } from './apply/kernel.js'
import type { HostFacts } from './apply/probe.js'
import { readNftablesRules } from './apply/user-nftables.js'
import { buildHostQuery, readHost, type HostQuery, type HostReading } from './host-reading.js'
import { readPostgresSources } from './user-rules/postgres-access.js'
import { unreadableChain, type UserRules } from './user-rules/rule.js'

/** Keeps what skepd has last read of the host: its addresses, its routes and the user's firewall rules. */
export class HostState {
  readonly #kernel: Kernel
  readonly #facts: HostFacts
  readonly #addr: string
  readonly #reads = new SerialQueue()
  #reading: HostReading
  /** The query that produced `#reading`. Undefined after a failure. */
  #lastQuery: HostQuery | undefined
  /** With `unreadableChain`, they must be read again for the host's next plan. */
  #userRules: UserRules = [unreadableChain]
  #serverSources: readonly string[] = []

  /** @param addr this node's address, until the managers have sent one. */
  constructor(kernel: Kernel, facts: HostFacts, addr: string) {
    this.#kernel = kernel
    this.#facts = facts
    this.#addr = addr
    this.#reading = {
      underlay: { address: addr, mtu: 1500 },
      routes: [],
      sources: [],
      addresses: [],
      hasIpv6: false,
    }
  }

  get reading(): HostReading {
    return this.#reading
  }

  get userRules(): UserRules {
    return this.#userRules
  }

  /** The sources that the host's own servers admit, as far as skepd can tell. */
  get serverSources(): readonly string[] {
    return this.#serverSources
  }

  /** @returns whether they have changed. */
  async readServerSources(): Promise<boolean> {
    const sources = await readPostgresSources()
    if (isDeepStrictEqual(sources, this.#serverSources)) return false
    this.#serverSources = sources
    return true
  }

  /**
   * Rereads the addresses and routes, after all earlier reads.
   * @param onRead runs before anything else can see the new reading.
   */
  read(getTables: () => NetworkTables | undefined, onRead: () => void): Promise<void> {
    return this.#reads.run(async () => {
      const tables = getTables()
      const query = buildHostQuery(tables, this.#addr)
      try {
        this.#reading = await readHost(this.#kernel, this.#facts, query, tables?.encryption)
      } catch (error) {
        this.#lastQuery = undefined
        throw error
      }
      this.#lastQuery = query
      onRead()
    })
  }

  idle(): Promise<unknown> {
    return this.#reads.idle()
  }

  isStale(tables: NetworkTables | undefined): boolean {
    return !isDeepStrictEqual(this.#lastQuery, buildHostQuery(tables, this.#addr))
  }

  /**
   * @param rules undefined if they could not be read.
   * @returns whether the plans may be affected.
   */
  setUserRules(rules: UserRules | undefined): boolean {
    if (isDeepStrictEqual(rules, this.#userRules)) return false
    if (rules !== undefined) this.#userRules = rules
    // Keep the last rules. Without them, the firewall would see another port than the one that they close.
    else if (!this.#userRules.includes(unreadableChain))
      this.#userRules = [...this.#userRules, unreadableChain]
    return true
  }

  forgetUserRules(): void {
    this.#userRules = [unreadableChain]
  }

  /** Reads the rules unless they are known. If iptables or nft fails, the repair of the host's rules reports that. */
  async ensureUserRules(): Promise<void> {
    if (this.#userRules.includes(unreadableChain))
      this.#userRules = await this.readUserRules().catch(() => this.#userRules)
  }

  async readUserRules(): Promise<UserRules> {
    const kernel = this.#kernel
    return (await Promise.all([new Iptables(kernel).readUserRules(), readNftablesRules(kernel)])).flat()
  }
}
