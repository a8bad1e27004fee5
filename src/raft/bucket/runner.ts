import { asError } from '../../env/as-error.js'
import { backoffMs } from '../../env/backoff.js'
import type { Env } from '../../env/env.js'
import { SerialQueue } from '../../env/serial-queue.js'
import { raftRules, type MemberId, type Message } from '../core/index.js'
import { stepPassive, type PassiveState } from '../core/passive-witness.js'
import type { WholeFile } from '../log/witness-log.js'
import {
  decodeContent,
  encodeContent,
  hasRegressed,
  type WitnessContent,
  type WitnessLocation,
} from './object.js'
import { ignoresIfMatchText, UnsafeStoreError } from './probe.js'

/** How often a member checks that it could use the witness. These checks are all the requests of an idle cluster. */
const checkEveryMs = 120_000
/** Checks write at most this often, because a bucket may keep each version. */
const testWriteEveryMs = 3600_000
const checkBackoff = { firstMs: 1000, maxMs: 30_000 }
/** A single failed check is not reported, because buckets fail a request now and then. */
const failuresToReport = 2
/** How often to start over if another member writes the object first. Raft repeats a message that is dropped. */
const maxAttempts = 3

/** The object is missing, forged or outdated. The witness may have forgotten a vote, so it must be replaced. */
export class LostWitnessError extends Error {
  override readonly name = 'LostWitnessError'
}

type CurrentContent = WitnessContent & { readonly etag: string }

export interface WitnessRunnerOptions {
  /** The member on whose behalf the witness runs. */
  readonly memberId: MemberId
  /** Called before each use, because the credentials can change. @throws if the bucket is not known. */
  readonly locate: (id: MemberId) => WitnessLocation
  /** Holds the newest version of the object that this member has seen. It serves only to recognize an earlier one. */
  readonly lastSeen: WholeFile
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
  /** Set from a test write that has shown the bucket to be unsafe, until one succeeds. */
  #unsafe: UnsafeStoreError | undefined
  #nextTestWriteMs = -Infinity
  #failedChecks = 0
  #cancelCheck: () => void
  #lastWarning = ''
  #isStopped = false

  constructor(env: Env, id: MemberId, options: WitnessRunnerOptions) {
    this.#env = env
    this.id = id
    this.#options = options
    this.#cancelCheck = env.after(0, () => void this.#check())
  }

  /** Queues messages for the witness. Like a network, it drops them if the bucket fails. */
  send(messages: readonly Message[]): void {
    const isQueued = this.#waiting.size > 0
    for (const message of messages) this.#waiting.set(message.type, message)
    if (!isQueued) void this.#requests.run(() => this.#handleWaiting())
  }

  /** Resolves when the last request has ended. */
  stop(): Promise<void> {
    this.#isStopped = true
    this.#cancelCheck()
    return this.#requests.idle()
  }

  // ---- Messages

  async #handleWaiting(): Promise<void> {
    // Take the messages before the read begins. A reply to a heartbeat must prove that no other member led after the
    // heartbeat was sent, so neither an earlier read nor a copy will do.
    const messages = [...this.#waiting.values()]
    this.#waiting.clear()
    if (this.#isStopped) return
    try {
      const replies = await this.#exchange(messages)
      if (!this.#isStopped) this.#options.receive(replies)
    } catch (error) {
      this.#warn(`cannot use the bucket's vote: ${asError(error).message}`)
    }
  }

  async #exchange(messages: readonly Message[]): Promise<readonly Message[]> {
    if (this.#unsafe !== undefined) throw this.#unsafe
    const location = this.#options.locate(this.id)
    for (let attempt = 1; attempt <= maxAttempts; attempt++) {
      const { counter, state: before, etag } = await this.#read(location)
      const { state, replies } = this.#step(before, messages)
      if (state === before || (await this.#write(location, { counter: counter + 1, state }, etag)))
        return replies
    }
    return []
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

  // ---- The object

  /** @throws {LostWitnessError} */
  async #read(location: WitnessLocation): Promise<CurrentContent> {
    const { lastSeen } = this.#options
    const object = await location.store.read(this.id)
    if (object === undefined) throw new LostWitnessError('the object with its votes is missing')
    const content = decodeContent(location, object.text)
    if (content === undefined) throw new LostWitnessError('the object with its votes has a wrong signature')
    const seenText = (await lastSeen.read()) ?? ''
    const seen = decodeContent(location, seenText)
    if (seen !== undefined && hasRegressed(seen, content))
      throw new LostWitnessError('the object with its votes was replaced by an earlier version')
    if (object.text !== seenText) await lastSeen.replace(object.text)
    return { ...content, etag: object.etag }
  }

  /** @returns false if the object is no longer the version `etag`. */
  async #write(location: WitnessLocation, content: WitnessContent, etag: string): Promise<boolean> {
    const text = encodeContent(location, content)
    const isWritten = await location.store.write(this.id, text, etag)
    if (isWritten) await this.#options.lastSeen.replace(text)
    return isWritten
  }

  // ---- Checks

  /** Tries the bucket while Raft does not need it, so that its failure is known before a member fails too. */
  async #check(): Promise<void> {
    const error = await this.#requests.run(() => this.#tryBucket()).then(() => undefined, asError)
    if (this.#isStopped) return
    let isDone = error === undefined
    try {
      if (error === undefined || this.#failedChecks + 1 >= failuresToReport)
        await this.#options.onChecked(this.id, error)
    } catch (failure) {
      this.#env.log.debug({ err: failure }, "could not report the check of the bucket's vote")
      isDone = false
    }
    if (this.#isStopped) return
    this.#failedChecks = isDone ? 0 : this.#failedChecks + 1
    const delayMs = isDone ? checkEveryMs : backoffMs(checkBackoff, this.#failedChecks)
    this.#cancelCheck = this.#env.after(delayMs, () => void this.#check())
  }

  async #tryBucket(): Promise<void> {
    if (this.#isStopped) return
    const location = this.#options.locate(this.id)
    const content = await this.#read(location)
    if (this.#isStopped) return
    // A copy of a server's disk, started elsewhere, can take the vote. This member then learns of that term, and the
    // election that follows makes the witness accept this cluster again.
    const envelope = { from: this.id, to: this.#options.memberId, term: content.state.term }
    if (envelope.term > this.#options.readCommitted().term)
      this.#options.receive([{ ...envelope, type: 'heartbeatReply', readSequence: 0 }])
    if (this.#env.monotonicMs() >= this.#nextTestWriteMs) await this.#testWrite(location, content)
  }

  /** Also records how far the log is committed, so that an old copy of a server gets no vote. */
  async #testWrite(location: WitnessLocation, { counter, state, etag }: CurrentContent): Promise<void> {
    const { index, term } = this.#options.readCommitted()
    const envelope = { from: this.#options.memberId, to: this.id, term: Math.max(state.term, term) }
    const position = { prevIndex: index, prevTerm: term, entries: [], commit: 0 }
    const step = stepPassive(state, { ...envelope, type: 'append', ...position })
    const content = { counter: counter + 1, state: step.state }
    // Whether this write succeeds or another member's came first, `etag` is outdated afterwards.
    await this.#write(location, content, etag)
    if (await this.#write(location, content, etag)) {
      this.#unsafe = new UnsafeStoreError(ignoresIfMatchText)
      throw this.#unsafe
    }
    this.#unsafe = undefined
    this.#nextTestWriteMs = this.#env.monotonicMs() + testWriteEveryMs
  }
}
