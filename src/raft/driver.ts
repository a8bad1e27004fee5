import type { Env } from '../env/env.js'
import { asError } from '../env/as-error.js'
import type { Logger } from '../env/log.js'
import { getOrInsert } from '../env/maps.js'
import { PendingChanges } from './changes.js'
import {
  findMember,
  InvariantError,
  NotLeaderError,
  RaftCore,
  RefusedMessageError,
  type Entry,
  type MemberId,
  type MemberKind,
  type RaftMembership,
  type MembershipChange,
  type Message,
  type MessageOf,
  type Ready,
  type SnapshotMetadata,
} from './core/index.js'
import { defaultLogEntriesForSlowFollowers, type RaftDriverOptions } from './driver-options.js'
import type { Leadership, RaftStatus } from './interfaces.js'
import type { LogState } from './log/log-storage.js'
import { openLog } from './log/open-log.js'
import { PendingReads } from './reads.js'
import { Saves } from './saves.js'
import { Snapshots } from './snapshots.js'
import { bestSuccessor, buildStatus } from './status.js'

/** A single-member cluster needs no heartbeats or elections, so its tick interval is multiplied by this factor. */
const restingTicks = 50
const tickMs = 100
/** A follower usually campaigns after 10 to 20 silent ticks. */
const electionTicks = 10

/** Heartbeats are most of an idle manager's work. TCP does not lose them, so a few per election timeout are enough. */
const heartbeatsPerTimeout = 5

/** Read request IDs count up from a random number below this limit, which keeps them within the safe integer range. */
const maxFirstContext = 2 ** 47

/** The minimum number of entries that makes a compaction worth a disk write. */
const minCompactionEntries = 100

/**
 * Runs a `RaftCore` with a clock, a disk, a network and a state machine.
 *
 * All proposals of one event loop turn become one disk write, and the next write may start while the disk is busy. A
 * leader sends entries before its own write completes. An entry is committed once a majority has it on disk.
 */
export class RaftDriver {
  readonly #env: Env
  readonly #log: Logger
  readonly #options: RaftDriverOptions
  readonly #core: RaftCore
  readonly #reads: PendingReads
  readonly #listeners = new Set<(leadership: Leadership) => void>()
  readonly #saves: Saves
  readonly #snapshots: Snapshots
  #installing = false
  /**
   * A batch of work that commits a membership change. Nothing is sent or applied until it is on disk, because a restart
   * derives the members from the commit index on disk.
   */
  #held: Ready | undefined
  readonly #changes = new PendingChanges()
  #leadership: Leadership = { isLeader: false, leaderId: undefined, term: 0 }
  #membership: RaftMembership
  #appliedIndex: number
  #deferred = false
  #compacting: Promise<void> | undefined
  #cancelTick: (() => void) | undefined
  /** True if the next tick uses the longer interval for single-member clusters (see `restingTicks`). */
  #isResting = false
  #stopped = false

  /**
   * Loads the log and starts the member.
   * @param loaded the result of an earlier `storage.load()`, if nothing has been written since.
   * @throws if the log is unreadable or contradicts the state machine.
   */
  static async start(env: Env, options: RaftDriverOptions, loaded?: LogState): Promise<RaftDriver> {
    const { storage, stateMachine, id, bootstrap } = options
    const state = await openLog(storage, stateMachine.appliedIndex, id, bootstrap, loaded)
    return new RaftDriver(env, options, state)
  }

  private constructor(env: Env, options: RaftDriverOptions, state: LogState) {
    this.#env = env
    this.#options = options
    this.#log = env.log.child({ raftMember: options.id })
    this.#reads = new PendingReads({
      retryTicks: Math.ceil(electionTicks / 2),
      leaderlessTicks: electionTicks,
      firstContext: env.randomInt(maxFirstContext),
    })
    this.#saves = new Saves(options.storage, {
      onSaved: () => this.#saved(),
      onFailed: (error) => this.#failed('cannot write the raft log', error),
    })
    this.#snapshots = new Snapshots(options.storage, options.stateMachine)
    this.#appliedIndex = options.stateMachine.appliedIndex
    this.#core = new RaftCore({
      id: options.id,
      state: { ...state, appliedIndex: this.#appliedIndex },
      randomInt: (bound) => env.randomInt(bound),
      electionTicks,
      heartbeatTicks: Math.ceil(electionTicks / heartbeatsPerTimeout),
      ...(options.maxMessageBytes === undefined ? {} : { maxMessageBytes: options.maxMessageBytes }),
      ...(options.rules === undefined ? {} : { rules: options.rules }),
    })
    this.#membership = this.#core.membership
    options.transport.updateMembers(this.#membership)
    this.#scheduleTick()
    this.#wake()
  }

  // ---- Calls from the node

  get leadership(): Leadership {
    return this.#leadership
  }

  get membership(): RaftMembership {
    return this.#core.membership
  }

  /** The position of the last entry that this member knows to be committed. */
  get committed(): { readonly index: number; readonly term: number } {
    const { log } = this.#core
    return { index: log.committed, term: log.term(log.committed) ?? 0 }
  }

  /** Last index that the state machine has applied. */
  get appliedIndex(): number {
    return this.#appliedIndex
  }

  /**
   * Appends `data` to the log and returns its index. Proposals from the same event loop turn are written and sent
   * together. Once the entry is committed, `apply` is called with this very `data` object, at this index and term. If
   * `apply` gets a different object at this index, the proposal was lost.
   * @throws {NotLeaderError} unless this member is the leader and has applied its log. Nothing is appended then.
   */
  propose(data: Uint8Array): number {
    if (!this.#isLeader()) throw new NotLeaderError(this.#core.leaderId)
    const index = this.#core.propose(data)
    this.#wake()
    return index
  }

  /**
   * Resolves once the local state machine has applied every write that any member acknowledged before this call.
   * @throws {NoLeaderError} (as a rejection) if there is no leader for a whole election timeout.
   */
  readIndex(): Promise<void> {
    if (this.#stopped) return Promise.reject(new Error('this raft member is stopped'))
    if (this.canReadNow) return Promise.resolve()
    const read = this.#reads.add()
    this.#wake()
    return read
  }

  /**
   * Whether a linearizable read can skip `readIndex`. That is safe when this is the cluster's only member and it has
   * applied all committed entries.
   */
  get canReadNow(): boolean {
    return !this.#stopped && this.#isSoleLeader() && this.#appliedIndex === this.#core.log.committed
  }

  /** Calls `listener` after each change of leader, term or readiness. Returns a function that unsubscribes. */
  onLeadershipChange(listener: (leadership: Leadership) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  status(): RaftStatus {
    return buildStatus(this.#core, { appliedIndex: this.#appliedIndex, isLeader: this.#isLeader() })
  }

  /** Adds a member, by default as a learner (non-voter). Resolves once the membership change is committed. */
  addMember(id: MemberId, context: string, kind: MemberKind = 'learner'): Promise<void> {
    return this.#change({ type: 'add', member: { id, kind, context } })
  }

  /**
   * Adds a witness, which receives no payloads and never leads. Like any member, it starts as a learner.
   * @throws {MembershipError} (as a rejection) if there already is a witness.
   */
  addWitness(id: MemberId, context: string): Promise<void> {
    return this.#change({ type: 'add', member: { id, kind: 'learner', witness: true, context } })
  }

  /**
   * Adds a passive witness. It votes at once, because it has nothing to catch up with. Its object must exist.
   * @throws {MembershipError} (as a rejection) if there already is a witness.
   */
  addPassiveWitness(id: MemberId): Promise<void> {
    const member = { id, kind: 'voter', witness: true, passive: true, context: '' } as const
    return this.#change({ type: 'add', member })
  }

  /** Promotes a learner to a voter. @throws {MembershipError} if it has not caught up yet. */
  promoteMember(id: MemberId): Promise<void> {
    return this.#change({ type: 'promote', id })
  }

  /** Updates a member's metadata (`context`), such as its address, on all members. */
  updateMember(id: MemberId, context: string): Promise<void> {
    return this.#change({ type: 'update', id, context })
  }

  /** Removes a member. A leader that removes itself nominates a successor and steps down. */
  removeMember(id: MemberId): Promise<void> {
    return this.#change({ type: 'remove', id })
  }

  /**
   * Transfers leadership to `id`, or by default to the voter with the longest log. Resolves once a new leader is known.
   * @throws {NotLeaderError} (as a rejection) if this member does not lead, or if the transfer times out.
   */
  transferLeadership(id?: MemberId): Promise<void> {
    const target = id ?? bestSuccessor(this.#core)
    if (target === undefined || this.#stopped) {
      return Promise.reject(new NotLeaderError(this.#core.leaderId, 'there is no other voter to lead'))
    }
    const { term } = this.#core
    try {
      this.#core.transferLeadership(target)
    } catch (error) {
      return Promise.reject(asError(error))
    }
    this.#wake()
    return new Promise((resolve, reject) => {
      const unsubscribe = this.onLeadershipChange((leadership) => {
        if (leadership.term <= term || leadership.leaderId === undefined) return
        cancelTimer()
        unsubscribe()
        resolve()
      })
      const cancelTimer = this.#env.after(electionTicks * 2 * tickMs, () => {
        unsubscribe()
        reject(new NotLeaderError(this.#core.leaderId, `${target} did not take over`))
      })
    })
  }

  /**
   * Compacts the log. The state machine must already have saved its state up to `index`. Some entries are kept so that
   * slow followers can catch up without a snapshot. Cheap enough to call often.
   */
  compactTo(index: number): Promise<void> {
    const keep = this.#options.logEntriesForSlowFollowers ?? defaultLogEntriesForSlowFollowers
    const upTo = Math.min(index, this.#appliedIndex, this.#core.log.stable) - keep
    if (this.#stopped || this.#compacting !== undefined) return Promise.resolve()
    if (upTo - this.#core.log.start < Math.min(minCompactionEntries, keep + 1)) return Promise.resolve()
    const snapshot = this.#core.compact(upTo)
    if (snapshot === undefined) return Promise.resolve()
    this.#compacting = this.#options.storage.compact(snapshot).then(
      () => (this.#compacting = undefined),
      (error: unknown) => this.#failed('cannot compact the raft log', error),
    )
    return this.#compacting
  }

  /** Stops the member, and waits for pending disk writes. Proposals that are not applied yet may or may not commit. */
  async stop(): Promise<void> {
    this.#halt(new Error('this raft member was stopped'))
    await this.#saves.idle()
    await this.#compacting
  }

  // ---- Calls from the transport

  /**
   * Handles messages from another member, which may arrive out of order. Snapshots go through `receiveSnapshot`
   * instead.
   * @throws {RefusedMessageError} if a message violates the protocol. The messages after it are dropped.
   */
  receive(messages: readonly Message[]): void {
    if (this.#stopped) return
    try {
      for (const message of messages) this.#step(message)
    } finally {
      this.#wake()
    }
  }

  /**
   * Receives a snapshot and its content. Resolves once the snapshot is accepted, or turns out to be unnecessary.
   * @throws (as a rejection) if another snapshot is in progress or the content is corrupt; the leader then retries.
   * @throws {RefusedMessageError} if no correct member would send the message.
   */
  async receiveSnapshot(message: MessageOf<'snapshot'>, content: AsyncIterable<Uint8Array>): Promise<void> {
    if (this.#stopped) throw new Error('this raft member is stopped')
    this.#core.check(message)
    const isUseful = message.term >= this.#core.term && message.snapshot.index > this.#core.log.committed
    if (!isUseful) {
      this.receive([message])
      return
    }
    if (this.#installing) throw new Error('a snapshot is being installed')
    await this.#snapshots.receive(message, content)
    try {
      while (this.#held !== undefined && !this.#stopped) await this.#saves.idle()
      if (this.#stopped) return
      this.#step(message)
      this.#process()
    } finally {
      if (!this.#installing) this.#snapshots.discardUnused()
    }
  }

  /** Reports that the transport could not deliver messages to `id`. */
  reportUnreachable(id: MemberId): void {
    this.#core.reportUnreachable(id)
    this.#wake()
  }

  /** Reports that member `id` is no longer running, because its host refuses connections. */
  reportGone(id: MemberId): void {
    this.#core.reportGone(id)
    this.#wake()
  }

  /** Passes a message to the Raft core. Rethrows `RefusedMessageError`; any other error is fatal to this member. */
  #step(message: Message): void {
    if (this.#stopped) return
    try {
      this.#core.step(message)
    } catch (error) {
      if (!(error instanceof RefusedMessageError)) this.#fatal(asError(error))
      // Do not throw for a sender that has just been removed, because that would close its connection. The transport
      // learns of the removal after the next write, and needs the connection to tell that member.
      else if (!this.#core.membership.removedIds.includes(message.from)) throw error
    }
  }

  // ---- Processing

  #scheduleTick(): void {
    this.#isResting = this.#isSoleLeader()
    this.#cancelTick = this.#env.after(tickMs * (this.#isResting ? restingTicks : 1), () => {
      // A timer that fires late still counts as one tick. Making up for the missed ticks could trigger a spurious
      // timeout before the messages that arrived in the meantime have been read.
      this.#scheduleTick()
      this.#stopOnError(() => this.#core.tick())
      this.#reads.onTick(this.#core)
      this.#wake()
    })
  }

  #wake(): void {
    if (this.#deferred || this.#stopped) return
    this.#deferred = true
    this.#env.defer(() => {
      this.#deferred = false
      this.#process()
    })
  }

  #process(): void {
    if (this.#stopped || this.#installing || this.#held !== undefined) return
    if (this.#isResting && !this.#isSoleLeader()) {
      this.#cancelTick?.()
      this.#scheduleTick()
    }
    this.#stopOnError(() => {
      this.#reads.ask(this.#core)
      const ready = this.#core.ready()
      if (ready === undefined) {
        this.#updateLeadership()
        return
      }
      this.#handle(ready)
      // There may be more work. Yield to the event loop first, so that a long replay does not block it.
      this.#wake()
    })
  }

  #handle(ready: Ready): void {
    if (ready.snapshot !== undefined) {
      this.#send(ready.messages)
      void this.#install(ready, ready.snapshot)
      return
    }
    this.#saves.add(ready)
    if (ready.changesMembers) this.#held = ready
    else this.#carryOut(ready)
  }

  /** Sends the messages of a `Ready` whose write has started, and applies its entries. */
  #carryOut(ready: Ready): void {
    this.#send(ready.messages)
    this.#afterSaves()
    // If this member has just lost leadership, tell the listeners before applying any entries from the new leader.
    if (this.#leadership.isLeader && !this.#isLeader()) this.#updateLeadership()
    this.#apply(ready)
    this.#updateLeadership()
  }

  #saved(): void {
    if (this.#stopped) return
    this.#stopOnError(() => this.#afterSaves())
    this.#process()
  }

  /** Tells the Raft core which disk writes have finished, in the order they were started. */
  #afterSaves(): void {
    for (let ready = this.#takeSaved(); ready !== undefined; ready = this.#takeSaved()) {
      this.#send(ready.messagesAfterPersist)
      this.#core.advance(ready)
      if (ready !== this.#held) continue
      this.#held = undefined
      this.#carryOut(ready)
    }
  }

  #takeSaved(): Ready | undefined {
    return this.#stopped ? undefined : this.#saves.takeDone()
  }

  #apply(ready: Ready): void {
    for (const entry of ready.committedEntries) {
      if (entry.kind === 'data') this.#applyData(entry)
      this.#appliedIndex = entry.index
      if (entry.kind !== 'membership') continue
      this.#membershipChanged()
      this.#changes.onApplied(entry)
    }
    for (const state of ready.readStates) this.#reads.onReadState(state)
    this.#reads.onApplied(this.#appliedIndex)
  }

  #applyData(entry: Entry): void {
    try {
      this.#options.stateMachine.apply(entry.index, entry.term, entry.data)
    } catch (error) {
      throw new Error(`cannot apply raft entry ${entry.index}: ${asError(error).message}`, { cause: error })
    }
  }

  /** Installs a snapshot. Nothing else is written, sent or applied until the state machine holds it. */
  async #install(ready: Ready, snapshot: SnapshotMetadata): Promise<void> {
    this.#installing = true
    try {
      await this.#snapshots.install(ready, snapshot)
    } catch (error) {
      this.#installing = false
      this.#failed(`cannot install snapshot ${snapshot.index}`, error)
      return
    }
    this.#installing = false
    if (this.#stopped) return
    this.#appliedIndex = snapshot.index
    this.#stopOnError(() => {
      this.#membershipChanged()
      this.#saves.addDone(ready)
      this.#afterSaves()
      this.#apply(ready)
      this.#updateLeadership()
    })
    this.#process()
  }

  #send(messages: readonly Message[]): void {
    const byMember = new Map<MemberId, Message[]>()
    for (const message of messages) {
      if (message.type === 'snapshot') this.#sendSnapshot(message)
      else getOrInsert(byMember, message.to, () => []).push(message)
    }
    for (const [to, queue] of byMember) this.#options.transport.send(to, queue)
  }

  #sendSnapshot(message: MessageOf<'snapshot'>): void {
    const { to } = message
    if (message.snapshot.index !== this.#appliedIndex) {
      throw new InvariantError(`snapshot ${message.snapshot.index} of a state at ${this.#appliedIndex}`)
    }
    const report = (delivered: boolean) => {
      if (this.#stopped) return
      this.#core.reportSnapshot(to, delivered)
      this.#wake()
    }
    this.#log.info({ to, index: message.snapshot.index }, 'sending a snapshot')
    const { transport, stateMachine } = this.#options
    const isWitness = findMember(this.#core.membership, to)?.witness === true
    transport.sendSnapshot(to, message, isWitness ? emptySnapshotContent() : stateMachine.snapshot()).then(
      () => report(true),
      (error: unknown) => {
        this.#log.warn({ to, error: asError(error).message }, 'snapshot was not delivered')
        report(false)
      },
    )
  }

  // ---- Leadership and members

  #isLeader(): boolean {
    const { noopIndex, transferee } = this.#core
    return (
      !this.#stopped && noopIndex !== undefined && this.#appliedIndex >= noopIndex && transferee === undefined
    )
  }

  /** Whether this member is the leader of a single-member cluster. */
  #isSoleLeader(): boolean {
    return this.#isLeader() && this.#core.membership.members.length === 1
  }

  #updateLeadership(): void {
    const before = this.#leadership
    const { leaderId, term } = this.#core
    const isLeader = this.#isLeader()
    if (before.isLeader === isLeader && before.leaderId === leaderId && before.term === term) return
    this.#leadership = { isLeader, leaderId, term }
    this.#log.info({ ...this.#leadership }, 'raft leadership changed')
    if (before.leaderId !== leaderId || before.term !== term) {
      this.#reads.onLeaderChange()
      if (this.#core.role !== 'leader' || before.term !== term) this.#changes.onLeadershipLost()
      this.#wake()
    }
    for (const listener of this.#listeners) listener(this.#leadership)
  }

  #change(change: MembershipChange): Promise<void> {
    if (!this.#isLeader()) return Promise.reject(new NotLeaderError(this.#core.leaderId))
    try {
      const committed = this.#changes.add(this.#core.proposeMembership(change), this.#core.term)
      this.#wake()
      return committed
    } catch (error) {
      return Promise.reject(asError(error))
    }
  }

  #membershipChanged(): void {
    if (this.#membership === this.#core.membership) return
    this.#membership = this.#core.membership
    this.#options.transport.updateMembers(this.#membership)
  }

  // ---- Stopping

  /** Runs `fn`, and stops the member if it throws, so that a broken invariant or a failed apply cannot spread. */
  #stopOnError(fn: () => void): void {
    try {
      fn()
    } catch (error) {
      this.#fatal(asError(error))
    }
  }

  #failed(what: string, error: unknown): void {
    this.#fatal(new Error(`${what}: ${asError(error).message}`, { cause: error }))
  }

  #fatal(error: Error): void {
    if (this.#stopped) return
    this.#halt(error)
    this.#options.onFatal(error)
  }

  #halt(reason: Error): void {
    if (this.#stopped) return
    this.#stopped = true
    this.#cancelTick?.()
    this.#reads.fail(reason)
    this.#changes.fail(reason)
    if (!this.#leadership.isLeader && this.#leadership.leaderId === undefined) return
    this.#leadership = { isLeader: false, leaderId: undefined, term: this.#core.term }
    for (const listener of this.#listeners) listener(this.#leadership)
  }
}

/** Empty snapshot data, for witnesses. A witness needs only a snapshot's log position, not the state in it. */
async function* emptySnapshotContent(): AsyncGenerator<Uint8Array> {}
