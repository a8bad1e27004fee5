import { isDeepStrictEqual } from 'node:util'
import { asError } from '../../env/as-error.js'
import { backoffMs } from '../../env/backoff.js'
import type { Env } from '../../env/env.js'
import { SerialQueue } from '../../env/serial-queue.js'
import { raftRules, type MemberId, type Message } from '../core/index.js'
import { stepPassive, type PassiveState } from '../core/passive-witness.js'
import type { WholeFile } from '../log/witness-log.js'
import { StoreGuard, UnprobedStoreError } from './guard.js'
import { LostWitnessError, storeTimeoutMs, type WitnessLocation } from './object.js'
import { UnsafeStoreError } from './probe.js'
import { WitnessObject, type CurrentContent } from './witness-object.js'

/** How often a member checks that it could use the witness. These checks are all the requests of an idle cluster. */
const checkEveryMs = 120_000
/** Checks write at most this often, because a bucket may keep each version. */
const testWriteEveryMs = 3600_000
const checkBackoff = { firstMs: 1000, maxMs: 30_000 }
/** A single failed check is not reported, because buckets fail a request now and then. */
const failuresToReport = 2
/** How often to start over if another member writes the object first. Raft repeats a message that is dropped. */
const maxAttempts = 3

export interface WitnessRunnerOptions {
  /** The member on whose behalf the witness runs. */
  readonly memberId: MemberId
  /** Called before each use, because the credentials can change. @throws if the bucket is not known. */
  readonly locate: (id: MemberId) => WitnessLocation
  /** Holds the newest version of the object that this member has seen. It serves only to recognize an earlier one. */
  readonly lastSeen: WholeFile
  /** Holds the result of this member's last probe of the bucket. */
  readonly lastProbe: WholeFile
  /** Returns the position of this member's last committed entry. */
  readonly readCommitted: () => { readonly index: number; readonly term: number }
  /** Delivers the witness's replies to this member's Raft driver. */
  readonly receive: (replies: readonly Message[]) => void
  /** Reports whether this member can use the witness. If it rejects, the next check comes soon. */
  readonly onChecked: (id: MemberId, error: Error | undefined) => Promise<void>
}

/**
 * Runs a passive witness on behalf of one member: reads the witness's object, handles the member's messages, writes the
 * object if it is still the same version, and only then replies. Each member does so by itself. The conditional write
 * puts their steps into one order, so together they act as a single witness.
 */
export class WitnessRunner {
  readonly id: MemberId
  readonly #env: Env
  readonly #options: WitnessRunnerOptions
  /** Requests never overlap, or a slow read could look like an earlier version. */
  readonly #requests = new SerialQueue()
  /** The newest message of each type. It makes the earlier ones pointless, so a slow bucket causes no backlog. */
  readonly #waiting = new Map<Message['type'], Message>()
  readonly #saves = new SerialQueue()
  readonly #guard: StoreGuard
  readonly #object: WitnessObject
  #nextTestWriteMs = -Infinity
  #failedChecks = 0
  /** Undefined during a check. */
  #cancelCheck: (() => void) | undefined
  #lastWarning = ''
  #isStopped = false

  constructor(env: Env, id: MemberId, options: WitnessRunnerOptions) {
    this.#env = env
    this.id = id
    this.#options = options
    this.#guard = new StoreGuard(env, id, this.#untilStopped(options.lastProbe))
    this.#object = new WitnessObject(env, this.#guard, this.#untilStopped(options.lastSeen))
    this.#requests
      .run(() => this.#guard.load())
      .catch((err: unknown) => env.log.warn({ err }, 'could not read the last test of the bucket'))
    this.#checkAfter(0)
  }

  /** Queues messages for the witness. Like a network, it drops them if the bucket fails. */
  send(messages: readonly Message[]): void {
    const isQueued = this.#waiting.size > 0
    for (const message of messages) this.#waiting.set(message.type, message)
    if (!isQueued) void this.#requests.run(() => this.#handleWaiting())
  }

  /** Resolves when the last file is written. The replies to requests that still run are dropped. */
  stop(): Promise<void> {
    this.#isStopped = true
    this.#cancelCheck?.()
    return this.#saves.idle()
  }

  /** After the stop, the file belongs to the next witness, or its directory is gone. */
  #untilStopped(file: WholeFile): WholeFile {
    return {
      read: () => file.read(),
      replace: (text) =>
        this.#isStopped
          ? Promise.reject(new Error('this witness has stopped'))
          : this.#saves.run(() => file.replace(text)),
    }
  }

  // ---- Messages

  /**
   * Call it before the request begins that answers the messages. A reply to a heartbeat must prove that no other member
   * led after the heartbeat was sent, so neither an earlier read nor a copy will do.
   */
  #takeWaiting(): Message[] {
    const messages = [...this.#waiting.values()]
    this.#waiting.clear()
    return messages
  }

  async #handleWaiting(): Promise<void> {
    const messages = this.#takeWaiting()
    if (this.#isStopped || messages.length === 0) return
    try {
      const replies = await this.#exchange(messages)
      // Raft has repeated some of them meanwhile, and the copies would only delay its next message.
      for (const message of messages)
        if (isDeepStrictEqual(this.#waiting.get(message.type), message)) this.#waiting.delete(message.type)
      this.#deliver(replies)
      // Raft reacts at the end of this turn, and the next request should carry its new messages.
      await new Promise<void>((resolve) => this.#env.defer(resolve))
    } catch (error) {
      if (this.#isStopped) return
      this.#warn(`cannot use the bucket's vote: ${asError(error).message}`)
      if (error instanceof UnprobedStoreError) this.#checkNow()
    }
  }

  #deliver(replies: readonly Message[]): void {
    if (!this.#isStopped) this.#options.receive(replies)
  }

  /** Adds to `messages` those that arrive before its write, which answers them too. */
  async #exchange(messages: Message[]): Promise<readonly Message[]> {
    const location = this.#options.locate(this.id)
    let { recent } = this.#object
    this.#guard.mustTrust(recent)
    if (recent !== undefined && this.#step(recent.state, messages).state === recent.state) recent = undefined
    for (let attempt = 1; attempt <= maxAttempts && !this.#isStopped; attempt++) {
      const current = recent ?? (await this.#object.read(location))
      this.#guard.mustTrust(current)
      const first = this.#step(current.state, messages)
      if (first.state === current.state) return first.replies
      if (recent === undefined) this.#confirmReads(current.state, messages)
      messages.push(...this.#takeWaiting())
      const { state, replies } = this.#step(current.state, messages)
      if (await this.#object.write(location, current, state)) {
        // This write has done all that a test write does. One more would keep Raft waiting for two requests.
        if (messages.some(({ type }) => type === 'append')) this.#postponeTestWrite()
        return replies
      }
      recent = undefined
    }
    this.#guard.doubt()
    this.#nextTestWriteMs = -Infinity
    this.#checkNow()
    throw new Error('the bucket has refused several writes in a row')
  }

  /** Answers a heartbeat from the state that was just read, so that reads do not wait for the write that follows. */
  #confirmReads(before: PassiveState, messages: readonly Message[]): void {
    const heartbeat = messages.find(({ type }) => type === 'heartbeat')
    const step = heartbeat && stepPassive(before, heartbeat)
    if (step?.state === before && step.reply !== undefined) this.#deliver([step.reply])
  }

  #step(before: PassiveState, messages: readonly Message[]) {
    let state = before
    const replies: Message[] = []
    for (const message of messages) {
      const step = stepPassive(state, message)
      state = step.state
      if (step.reply !== undefined) replies.push(step.reply)
      if (message.type === 'preVote' && !raftRules.isUpToDate(message, state))
        this.#warn('the bucket does not vote for this manager, because the other one has newer changes')
      else this.#lastWarning = ''
    }
    return { state, replies }
  }

  /** Logs a text once, because Raft repeats its messages several times a second. */
  #warn(text: string): void {
    if (text !== this.#lastWarning) this.#env.log.warn({ witness: this.id }, text)
    this.#lastWarning = text
  }

  // ---- Checks

  #checkAfter(delayMs: number): void {
    this.#cancelCheck = this.#env.after(delayMs, () => void this.#check())
  }

  /** Brings the next check forward, unless one is running, or they are failing anyway. */
  #checkNow(): void {
    if (this.#cancelCheck === undefined || this.#failedChecks > 0 || this.#isStopped) return
    this.#cancelCheck()
    this.#checkAfter(0)
  }

  /** Tries the bucket while Raft does not need it, so that its failure is known before a member fails too. */
  async #check(): Promise<void> {
    this.#cancelCheck = undefined
    const error = await this.#tryBucket().then(() => undefined, asError)
    if (this.#isStopped) return
    const isUnsafe = error instanceof UnsafeStoreError
    let isReported = true
    try {
      if (error === undefined || isUnsafe || this.#failedChecks + 1 >= failuresToReport)
        await this.#options.onChecked(this.id, error)
    } catch (failure) {
      this.#env.log.debug({ err: failure }, "could not report the check of the bucket's vote")
      isReported = false
    }
    if (this.#isStopped) return
    this.#failedChecks = isReported && error === undefined ? 0 : this.#failedChecks + 1
    // Each check of an unsafe bucket is a whole probe, which costs too much for a short backoff.
    const isSettled = isReported && (error === undefined || isUnsafe)
    this.#checkAfter(isSettled ? checkEveryMs : backoffMs(checkBackoff, this.#failedChecks))
  }

  /** The probe runs outside the queue, because it uses other objects, and must not delay Raft. */
  async #tryBucket(): Promise<void> {
    const location = this.#options.locate(this.id)
    const content = await this.#requests.run(() => this.#inTime(() => this.#object.read(location)))
    if (this.#isStopped) return
    await this.#guard.check(location.store, content)
    // A copy of a server's disk, started elsewhere, can take the vote. This member then learns of that term, and the
    // election that follows makes the witness accept this cluster again.
    const envelope = { from: this.id, to: this.#options.memberId, term: content.state.term }
    if (envelope.term > this.#options.readCommitted().term)
      this.#deliver([{ ...envelope, type: 'heartbeatReply', readSequence: 0 }])
    if (this.#env.monotonicMs() >= this.#nextTestWriteMs)
      await this.#requests.run(() => this.#testWrite(location))
  }

  /** Also records how far the log is committed, so that an old copy of a server gets no vote. */
  async #testWrite(location: WitnessLocation): Promise<void> {
    if (this.#isStopped) return
    const before = this.#object.recent ?? (await this.#object.read(location))
    const write = () => this.#object.write(location, before, this.#withCommitted(before))
    if (!(await this.#inTime(write)) && (await this.#object.read(location)).etag === before.etag) {
      // Ceph does so to an object with versions, even after their suspension.
      this.#guard.doubt()
      throw new LostWitnessError('the bucket refuses to change the object with its votes')
    }
    this.#postponeTestWrite()
  }

  #postponeTestWrite(): void {
    this.#nextTestWriteMs = this.#env.monotonicMs() + testWriteEveryMs
  }

  #withCommitted({ state }: CurrentContent): PassiveState {
    const { index, term } = this.#options.readCommitted()
    const envelope = { from: this.#options.memberId, to: this.id, term: Math.max(state.term, term) }
    const position = { prevIndex: index, prevTerm: term, entries: [], commit: 0 }
    return stepPassive(state, { ...envelope, type: 'append', ...position }).state
  }

  /** Fails if a call needs retries that take too long. An election at that pace could outlast a lease. */
  async #inTime<T>(call: () => Promise<T>): Promise<T> {
    const startMs = this.#env.monotonicMs()
    const result = await call()
    if (this.#env.monotonicMs() - startMs > storeTimeoutMs)
      throw new Error(`its requests take longer than ${storeTimeoutMs} ms, with their retries`)
    return result
  }
}
