import {
  RaftDriver,
  startWitness,
  type LogState,
  type MemberId,
  type Message,
  type StateMachine,
  type Transport,
} from '../../../src/raft/index.js'
import { BucketTransport, LostWitnessError, UnsafeStoreError } from '../../../src/raft/bucket/index.js'
import type { Env } from '../../../src/env/env.js'
import { asError } from '../../../src/env/as-error.js'
import type { Rules } from '../../../src/raft/core/index.js'
import type { SimulationContext } from './context.js'
import { emptyMachine, RegisterMachine } from './register-machine.js'
import { DiskLog, SimulatedDisk } from './simulated-disk.js'

/** A simulated host. Its disk persists, while its process crashes and restarts. */
export class SimulatedMember {
  readonly id: MemberId
  readonly isWitness: boolean
  /** The speed of the current process's clock: 1.1 runs 10% fast. */
  clockRate = 1
  readonly #sim: SimulationContext
  readonly #disk: SimulatedDisk
  /** The last version of the bucket's object that this member has seen. It survives a crash. */
  #lastSeen: string | undefined
  #lastProbe: string | undefined
  #bucketTransport: BucketTransport | undefined
  #driver: RaftDriver | undefined
  #machine: RegisterMachine | undefined
  #log: DiskLog | undefined
  #checkedIndex = 0
  /** Counts starts and crashes, so that callbacks of an earlier process can be ignored. */
  #generation = 0
  #isUp = false
  #isRetired = false

  constructor(sim: SimulationContext, id: MemberId, log: LogState, isWitness: boolean) {
    this.#sim = sim
    this.id = id
    this.isWitness = isWitness
    const { chance, world, options } = sim
    this.#disk = new SimulatedDisk(
      sim.clock,
      { log, machine: emptyMachine },
      {
        syncMs: () => chance.between(1, world.syncMs + 1) + (sim.hasFaults && chance.perMille(5) ? 500 : 0),
        fails: () => sim.hasFaults && chance.perMille(1),
        skipFsync: options.skipFsync === 'all' || (options.skipFsync === 'witness' && isWitness),
        onSettle: () => sim.settling(),
      },
    )
  }

  /** Undefined while the process is down or still loading its log. */
  get driver(): RaftDriver | undefined {
    return this.#driver
  }

  get machine(): RegisterMachine | undefined {
    return this.#machine
  }

  get leads(): boolean {
    return this.#driver?.leadership.isLeader === true
  }

  /** Identifies the current process. */
  get process(): string {
    return `${this.id}/${this.#generation}`
  }

  async start(): Promise<void> {
    if (this.#isRetired || this.#isUp) return
    const sim = this.#sim
    sim.settling()
    this.#isUp = true
    const generation = ++this.#generation
    const alive = () => this.#generation === generation
    const log = new DiskLog(this.#disk, (before, after, batch) =>
      sim.watch(() => sim.oracle.onSave(before, after, batch, this.isWitness)),
    )
    this.#log = log
    this.#checkedIndex = 0
    const { skewPercent } = sim.world
    const rate = sim.chance.between(100 - skewPercent, 101 + skewPercent) / 100
    this.clockRate = rate
    sim.trace('start', this.id, rate)
    try {
      const driver = await this.#startDriver(rate, log, alive)
      if (alive()) this.#driver = driver
      else void driver.stop()
    } catch (error) {
      this.#failed(asError(error))
    }
  }

  /** Handles a fatal error of the driver. Any cause other than a disk failure fails the simulation. */
  #failed(error: Error): void {
    if (!/disk failed/.test(error.message)) this.#sim.fail(error)
    this.#sim.oracle.counts.diskFailures++
    this.crash()
  }

  /** Simulates a power loss. The host stays down until the next `start`. */
  powerOff(): void {
    if (!this.#isUp) return
    this.#sim.trace('crash', this.id)
    this.#sim.oracle.counts.crashes++
    this.#end()
  }

  /** Simulates a power loss, after which the host restarts by itself. */
  crash(): void {
    if (!this.#isUp) return
    const { chance, options, clock } = this.#sim
    this.powerOff()
    const deadly = options.deadlyLeadership === true
    const downMs = chance.between(deadly ? 1500 : 20, deadly || chance.perMille(500) ? 4000 : 200)
    clock.after(downMs, () => void this.start())
  }

  /** Crashes the process after a delay, unless it has already ended by then. */
  crashAfter(delayMs: number): void {
    const { process } = this
    this.#sim.clock.after(delayMs, () => {
      if (this.process !== process || !this.#sim.hasFaults) return
      if (this.#sim.options.deadlyLeadership === true) this.#sim.network.heal()
      this.crash()
    })
  }

  /** Shuts the host down permanently. */
  retire(): void {
    this.#isRetired = true
    this.powerOff()
  }

  /** Reports to the oracle which entries this member has committed since the last call. */
  checkCommitted(): void {
    const driver = this.#driver
    const log = this.#log
    if (driver === undefined || log === undefined || driver.appliedIndex === this.#checkedIndex) return
    const before = this.#checkedIndex
    this.#checkedIndex = driver.appliedIndex
    this.#sim.oracle.onCommitted(this.id, log.view, before, driver.appliedIndex)
  }

  /** Ends the process. Its pending disk writes never complete. */
  #end(): void {
    this.#generation++
    this.#isUp = false
    const driver = this.#driver
    this.#driver = undefined
    this.#machine = undefined
    this.#log = undefined
    this.#disk.crash((count) => this.#sim.chance.below(count + 1))
    if (driver !== undefined) void driver.stop()
    void this.#bucketTransport?.stop()
  }

  #startDriver(rate: number, log: DiskLog, alive: () => boolean): Promise<RaftDriver> {
    const sim = this.#sim
    const { options, world, clock, chance } = sim
    const env = clock.env(
      (bound) => chance.below(bound),
      rate,
      (fn) => void sim.deferred.push(fn),
    )
    const rules = this.isWitness ? (options.witnessRules ?? options.rules) : options.rules
    const common = {
      id: this.id,
      storage: log,
      transport: this.#transport(env, log, alive),
      onFatal: (error: Error) => this.#failed(error),
      ...(options.deadlyLeadership === true ? { maxMessageBytes: 1 } : {}),
      ...(rules === undefined ? {} : { rules: this.#deadlyRules(rules) }),
    }
    if (this.isWitness) return startWitness(env, common)
    this.#machine = this.#newMachine()
    const stateMachine: StateMachine = this.#machine
    return RaftDriver.start(env, {
      ...common,
      stateMachine,
      logEntriesForSlowFollowers: world.keepEntries,
    })
  }

  #newMachine(): RegisterMachine {
    const sim = this.#sim
    const { process } = this
    return new RegisterMachine({
      initial: this.#disk.durable.machine,
      persist: (state) => this.#disk.write((disk) => ({ ...disk, machine: state })),
      onApply: (state, index, term, data) => {
        sim.trace('apply', this.id, index, term)
        sim.watch(() => sim.oracle.onApply(this.id, state, index))
        if (sim.proposals.get(data)?.by !== process) return
        sim.proposals.delete(data)
        sim.oracle.onAcknowledge(index)
      },
      chunkBytes: 64,
    })
  }

  #transport(env: Env, log: DiskLog, alive: () => boolean): Transport {
    const sim = this.#sim
    const { oracle, network } = sim
    const lie = this.isWitness ? sim.options.lie : undefined
    const wire: Transport = {
      send: (to, messages) => network.carry(this.id, to, messages),
      sendSnapshot: async (to, message, content) => {
        sim.settling()
        sim.watch(() => oracle.onSend(message, log.view, this.isWitness))
        const pieces: Uint8Array[] = []
        for await (const piece of content) pieces.push(piece)
        await network.deliverSnapshot(to, message, pieces)
        if (!alive()) throw new Error('sender is gone')
      },
      updateMembers: () => undefined,
    }
    const transport = this.#withBucket(env, wire, alive)
    return {
      send: (to, honest) => {
        if (!alive()) return
        const messages = lie === undefined ? honest : honest.map(lie)
        const { leaders } = oracle.counts
        for (const message of messages) sim.watch(() => oracle.onSend(message, log.view, this.isWitness))
        if (oracle.counts.leaders > leaders) this.#onLeading()
        this.#crashAwkwardly(messages)
        if (!sim.members.has(to)) sim.settling()
        transport.send(to, messages)
      },
      sendSnapshot: (...snapshot) => transport.sendSnapshot(...snapshot),
      updateMembers: (membership) => transport.updateMembers(membership),
    }
  }

  #withBucket(env: Env, wire: Transport, alive: () => boolean): Transport {
    const sim = this.#sim
    const { bucket } = sim
    if (bucket === undefined) return wire
    this.#bucketTransport = new BucketTransport(env, wire, {
      locate: (id) => bucket.locate(id, this.id, alive),
      lastSeen: {
        read: () => Promise.resolve(this.#lastSeen),
        replace: (text) => Promise.resolve(void (this.#lastSeen = text)),
      },
      lastProbe: {
        read: () => Promise.resolve(this.#lastProbe),
        replace: (text) => Promise.resolve(void (this.#lastProbe = text)),
      },
      memberId: this.id,
      readCommitted: () => this.#driver?.committed ?? { index: 0, term: 0 },
      receive: (replies) => {
        for (const { from, type, term } of replies) sim.trace('deliver', from, this.id, type, term)
        this.#driver?.receive(replies)
      },
      // Late and repeated writes must cause no false alarm.
      onChecked: (_id, error) => {
        const isAlarm = error instanceof LostWitnessError || error instanceof UnsafeStoreError
        if (isAlarm && sim.options.bucket?.ignoresIfMatch !== true) sim.fail(error)
        return Promise.resolve()
      },
    })
    return this.#bucketTransport
  }

  /** With `deadlyLeadership`, a new leader reaches only some members, and crashes soon. */
  #onLeading(): void {
    const { hasFaults, options, network, members, chance } = this.#sim
    if (!hasFaults || options.deadlyLeadership !== true) return
    network.heal()
    for (const id of members.keys()) if (chance.perMille(600)) network.block(this.id, id)
    this.crashAfter(chance.below(300))
  }

  /** Sometimes crashes right after sending, especially a vote, to check that the promised state was on disk. */
  #crashAwkwardly(messages: readonly Message[]): void {
    const { hasFaults, world, chance } = this.#sim
    if (!hasFaults) return
    const isVote = messages.some((message) => message.type === 'voteReply' && message.granted)
    if (chance.perMille(isVote ? world.awkwardPerMille * 20 : world.awkwardPerMille)) {
      this.crashAfter(chance.below(3))
    }
  }

  /** Isolates and crashes a leader that commits an entry of an older term, because that entry can then be replaced. */
  #deadlyRules(rules: Rules): Rules {
    const { network, chance, members } = this.#sim
    return {
      ...rules,
      mayCommit: (entryTerm, leaderTerm) => {
        const commits = rules.mayCommit(entryTerm, leaderTerm)
        if (commits && entryTerm !== leaderTerm && this.#sim.hasFaults) {
          for (const id of members.keys()) network.block(this.id, id)
          this.crashAfter(chance.below(10))
        }
        return commits
      },
    }
  }
}
