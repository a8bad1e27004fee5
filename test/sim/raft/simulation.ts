import { encodeChange } from '../../../src/raft/core/index.js'
import { asError } from '../../../src/env/as-error.js'
import { emptyLogState, type LogState } from '../../../src/raft/log/log-storage.js'
import type { MemberId } from '../../../src/raft/index.js'
import { SimulatedBucket } from './bucket.js'
import { SimulatedClients } from './clients.js'
import type { SimulationContext } from './context.js'
import { SimulatedMember } from './member.js'
import { Impostor } from './impostor.js'
import { Nemesis } from './nemesis.js'
import { SimulatedNetwork } from './network.js'
import { Dice } from '../../lib/fakes/dice.js'
import { worldOf, type SimulationOptions, type SimulationResult, type World } from './options.js'
import { Oracle, Violation } from './oracle.js'
import { emptyMachine } from './register-machine.js'
import { SimulatedClock } from './simulated-clock.js'

export type { SimulationOptions, SimulationResult } from './options.js'

/** The cluster must recover within this time after the faults end. */
const convergeMs = 20_000

/** How many microtask rounds run after an event that settled promises, before time advances. */
const drainRounds = 12
/** A request to the bucket passes through more promises. */
const bucketDrainRounds = 30

/** A cluster of real Raft drivers with simulated time, network and disks. The seed determines everything. */
export class Simulation implements SimulationContext {
  readonly options: SimulationOptions
  readonly chance: Dice
  readonly world: World
  readonly clock = new SimulatedClock()
  readonly oracle: Oracle
  readonly network: SimulatedNetwork
  readonly bucket: SimulatedBucket | undefined
  readonly clients: SimulatedClients
  readonly members = new Map<MemberId, SimulatedMember>()
  readonly proposals = new Map<Uint8Array, { readonly by: string }>()
  readonly deferred: (() => void)[] = []
  readonly #nemesis: Nemesis
  #violation: Error | undefined
  /**
   * True if the current event settled promises. Most events do not, and skipping their microtask rounds is much faster.
   */
  #settling = false
  #hasFaults: boolean
  #nextMember = 1

  constructor(options: SimulationOptions) {
    this.options = options
    this.#hasFaults = options.quiet !== true
    this.chance = new Dice(options.seed)
    this.world = worldOf(this.chance, options)
    this.oracle = new Oracle(options.verbose ?? false)
    this.network = new SimulatedNetwork(this)
    this.clients = new SimulatedClients(this)
    this.bucket = options.bucket && new SimulatedBucket(this)
    this.#nemesis = new Nemesis(
      this,
      () => this.#newId(),
      (id, isWitness) => this.#addMember(id, emptyLogState, isWitness),
    )
  }

  /** @throws {Violation} if a rule was broken, or the cluster did not recover. */
  async run(): Promise<SimulationResult> {
    await this.start()
    const { chance, clients, world } = this
    this.#repeat(
      () => chance.between(10, 120),
      () => clients.writeSome(),
    )
    this.#repeat(
      () => chance.between(20, 200),
      () => clients.readSome(),
    )
    this.#repeat(
      () => chance.between(200, 900),
      () => clients.persistSome(),
    )
    this.#repeat(
      () => chance.between(world.nemesisMs / 2, world.nemesisMs * 2),
      () => {
        if (this.options.deadlyLeadership !== true) this.#nemesis.strike()
      },
    )
    const impostor = new Impostor(this)
    this.#repeat(
      () => chance.between(5, 200),
      () => impostor.speak(),
    )
    await this.runUntil(this.options.faultsMs ?? 12_000)
    this.#hasFaults = false
    this.trace('heal')
    this.network.heal()
    await this.#converge()
    const { traceHash, counts, bucketCounts } = this.oracle
    return { traceHash, counts, bucketCounts }
  }

  /** Starts the initial members, without faults yet. */
  async start(): Promise<void> {
    const { servers, hasWitness } = this.world
    const ids = Array.from({ length: servers + (hasWitness ? 1 : 0) }, () => this.#newId())
    const entries = ids.map((id, i) => {
      const member = { id, kind: 'voter' as const, context: id }
      const added =
        i < servers
          ? member
          : { ...member, witness: true as const, ...(this.bucket && { passive: true as const }) }
      const data = encodeChange({ type: 'add', member: added })
      return { index: i + 1, term: 1, kind: 'membership' as const, data }
    })
    const hardState = { term: 1, votedFor: undefined, commit: ids.length }
    if (hasWitness) this.oracle.counts.witnesses++
    for (const [i, id] of ids.entries()) {
      if (i >= servers && this.bucket !== undefined) this.bucket.create(id)
      else this.#addMember(id, { ...emptyLogState, hardState, entries }, i >= servers)
    }
    for (const member of this.members.values()) await member.start()
  }

  get lines(): readonly string[] {
    return this.oracle.lines
  }

  // ---- SimulationContext

  get hasFaults(): boolean {
    return this.#hasFaults
  }

  settling(): void {
    this.#settling = true
  }

  fail(error: unknown): void {
    this.#violation ??= asError(error)
  }

  watch(check: () => void): void {
    try {
      check()
    } catch (error) {
      this.fail(error)
      throw error
    }
  }

  trace(...values: readonly (string | number)[]): void {
    this.oracle.trace(this.clock.nowMs, ...values)
  }

  // ---- Time

  /** Calls `fn` repeatedly until the faults end. */
  #repeat(delayMs: () => number, fn: () => void): void {
    this.clock.after(delayMs(), () => {
      if (!this.#hasFaults) return
      fn()
      this.#repeat(delayMs, fn)
    })
  }

  /** @throws the first violation. */
  async runUntil(untilMs: number): Promise<void> {
    while (this.clock.runNext(untilMs)) {
      this.#runDeferred()
      if (this.#settling || this.clients.readsWaiting > 0) await this.#drain()
      for (const member of this.members.values()) member.checkCommitted()
      if (this.#violation !== undefined) throw this.#violation
    }
  }

  /** Runs the microtasks and deferred callbacks that the last event caused. */
  async #drain(): Promise<void> {
    this.#settling = false
    const rounds = this.bucket === undefined ? drainRounds : bucketDrainRounds
    for (let round = 0; round < rounds; round++) {
      await Promise.resolve()
      this.#runDeferred()
    }
  }

  #runDeferred(): void {
    for (let fn = this.deferred.shift(); fn !== undefined; fn = this.deferred.shift()) fn()
  }

  // ---- Members

  #newId(): MemberId {
    return `m${this.#nextMember++}`
  }

  #addMember(id: MemberId, log: LogState, isWitness: boolean): SimulatedMember {
    const member = new SimulatedMember(this, id, log, isWitness)
    this.members.set(id, member)
    return member
  }

  /** Checks that the cluster soon elects a leader, commits a write, and reaches the same state everywhere. */
  async #converge(): Promise<void> {
    const { clock, oracle } = this
    const deadlineMs = clock.nowMs + convergeMs
    const { acknowledged } = oracle.counts
    // A write can be lost with its term, even if the same member leads again.
    let proposedInTerm: number | undefined
    for (;;) {
      await this.runUntil(clock.nowMs + 500)
      const leader = [...this.members.values()].find((member) => member.leads)
      if (leader !== undefined && leader.driver?.leadership.term !== proposedInTerm) {
        proposedInTerm = leader.driver?.leadership.term
        this.clients.write(leader)
      }
      const wrote = proposedInTerm !== undefined && oracle.counts.acknowledged > acknowledged
      const late = clock.nowMs > deadlineMs
      if (late && leader === undefined) throw new Violation('no leader after the faults ended')
      if (late && !wrote) throw new Violation('no write after the faults ended')
      if (leader?.driver === undefined || !wrote) continue
      const servers = leader.driver.membership.members.filter(({ witness }) => witness !== true)
      const states = servers.map(({ id }) => ({
        id,
        state: this.members.get(id)?.machine?.state ?? emptyMachine,
      }))
      const behind = states.some(({ state }) => state.appliedIndex < oracle.appliedTo)
      if (behind && !late) continue
      for (const { id, state } of states) oracle.onConverged(id, state)
      return
    }
  }
}

/** Runs a seed. On a failure, runs it again with a trace that shows the cause. */
export async function simulate(options: SimulationOptions): Promise<SimulationResult> {
  try {
    return await new Simulation(options).run()
  } catch (error) {
    const again = new Simulation({ ...options, verbose: true })
    const lines = await again.run().then(
      () => ['(the second run of the seed did not fail: the simulation is not deterministic)'],
      () => again.lines.slice(-80),
    )
    const reason = error instanceof Error ? error.message : String(error)
    throw new Violation(`seed ${options.seed}: ${reason}\n${lines.join('\n')}`, { cause: error })
  }
}
