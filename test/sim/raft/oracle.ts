import type { Entry, RaftBatch, LogState, MemberId, Message } from '../../../src/raft/index.js'
import { mix, type MachineState } from './register-machine.js'

/** Thrown when a run breaks a safety invariant. */
export class Violation extends Error {
  override readonly name = 'Violation'
}

interface Written {
  readonly data: Uint8Array
  readonly prevTerm: number | undefined
}

/** Observes everything in the cluster, and checks Raft's safety invariants. */
export class Oracle {
  readonly #leaders = new Map<number, MemberId>()
  /**
   * All entries ever written, by index and term. Entries with the same key must have the same content and predecessor.
   */
  readonly #written = new Map<string, Written>()
  /** By index: a committed entry's own term, and the term of the member that first knew of the commit. */
  readonly #committed = new Map<number, { readonly term: number; readonly committedIn: number }>()
  /** Hash of the state after each applied entry, by index. */
  readonly #applied = new Map<number, number>()
  #appliedTo = 0
  #observedIndex = 0
  #trace = 7
  readonly #lines: string[] | undefined
  readonly counts = {
    leaders: 0,
    applied: 0,
    acknowledged: 0,
    reads: 0,
    snapshots: 0,
    crashes: 0,
    changes: 0,
    transfers: 0,
    diskFailures: 0,
    compactions: 0,
    witnesses: 0,
    forgeries: 0,
  }
  readonly bucketCounts = { writes: 0, conflicts: 0, late: 0, lost: 0, repeated: 0 }

  /** @param verbose true to record a readable trace. */
  constructor(verbose: boolean) {
    this.#lines = verbose ? [] : undefined
  }

  get traceHash(): number {
    return this.#trace
  }

  get lines(): readonly string[] {
    return this.#lines ?? []
  }

  /** Highest index whose effect any client has seen. */
  get observedIndex(): number {
    return this.#observedIndex
  }

  get appliedTo(): number {
    return this.#appliedTo
  }

  trace(nowMs: number, ...values: readonly (string | number)[]): void {
    this.#trace = mix(this.#trace, nowMs)
    for (const value of values) {
      if (typeof value === 'number') this.#trace = mix(this.#trace, value)
      else for (let i = 0; i < value.length; i++) this.#trace = mix(this.#trace, value.charCodeAt(i))
    }
    this.#lines?.push(`${nowMs.toFixed(1)} ${values.join(' ')}`)
  }

  /** Checks election safety, and checks leader completeness on a leader's first message. */
  onSend(message: Message, log: LogState, isWitness: boolean): void {
    if (isWitness && !message.type.endsWith('Reply')) throw new Violation(`a witness sent ${message.type}`)
    if (message.type !== 'append' && message.type !== 'heartbeat' && message.type !== 'snapshot') return
    const known = this.#leaders.get(message.term)
    if (known === message.from) return
    if (known !== undefined) {
      throw new Violation(`two leaders in term ${message.term}: ${known} and ${message.from}`)
    }
    this.#leaders.set(message.term, message.from)
    this.counts.leaders++
    for (const [index, { term, committedIn }] of this.#committed) {
      // A delayed vote can elect the leader of a past term. Raft promises an entry only to the terms after its commit.
      if (index <= log.snapshot.index || message.term < committedIn) continue
      if (log.entries[index - log.snapshot.index - 1]?.term !== term) {
        throw new Violation(`${message.from} leads term ${message.term} without committed entry ${index}`)
      }
    }
  }

  /** Checks log matching: entries with the same index and term are identical, and so are all entries before them. */
  onSave(before: LogState, after: LogState, batch: RaftBatch, isWitness: boolean): void {
    if (batch.hardState.term < before.hardState.term) throw new Violation('a term went back')
    for (const entry of batch.entries) {
      const prevTerm = termAt(after, entry.index - 1)
      const key = `${entry.index}/${entry.term}`
      const known = this.#written.get(key)
      if (isWitness && entry.kind === 'data' && entry.data.byteLength > 0) {
        throw new Violation(`the witness got a payload with ${key}`)
      }
      if (known === undefined) {
        // The witness may store an entry before the leader does. Its copy has no payload, so do not record it.
        if (!isWitness) this.#written.set(key, { data: entry.data, prevTerm })
        continue
      }
      const sameBefore = prevTerm === known.prevTerm || prevTerm === undefined || known.prevTerm === undefined
      const sameData =
        isWitness && entry.kind === 'data' ? true : Buffer.compare(known.data, entry.data) === 0
      if (!sameBefore || !sameData) throw new Violation(`two different entries ${key}`)
    }
  }

  /** Checks the entries of any kind that a member has committed in (`after`, `to`]. */
  onCommitted(id: MemberId, log: LogState, after: number, to: number): void {
    for (let index = Math.max(after, log.snapshot.index) + 1; index <= to; index++) {
      const term = termAt(log, index)
      const known = this.#committed.get(index)
      if (term === undefined) throw new Violation(`${id} applied entry ${index} and does not have it`)
      if (known === undefined) this.#committed.set(index, { term, committedIn: log.hardState.term })
      else if (known.term !== term) throw new Violation(`committed entry ${index} was replaced on ${id}`)
    }
  }

  /** Checks state machine safety: members at the same index have applied the same entries. */
  onApply(id: MemberId, state: MachineState, index: number): void {
    this.counts.applied++
    const known = this.#applied.get(index)
    if (known === undefined) {
      this.#applied.set(index, state.hash)
      this.#appliedTo = Math.max(this.#appliedTo, index)
    } else if (known !== state.hash) {
      throw new Violation(`${id} differs from others at index ${index}: a committed entry was replaced`)
    }
  }

  /** Records that a client's write at `index` was acknowledged. */
  onAcknowledge(index: number): void {
    this.counts.acknowledged++
    this.#observedIndex = Math.max(this.#observedIndex, index)
  }

  /** Checks that a read is linearizable: `appliedIndex` must reach `floor`, the highest index seen before the read. */
  onRead(id: MemberId, appliedIndex: number, floor: number): void {
    this.counts.reads++
    if (appliedIndex < floor) {
      throw new Violation(
        `stale read on ${id}: at ${appliedIndex}, but ${floor} had been seen before it began`,
      )
    }
    this.#observedIndex = Math.max(this.#observedIndex, Math.min(appliedIndex, this.#appliedTo))
  }

  /** Checks that a member's final state contains everything that was ever applied. */
  onConverged(id: MemberId, state: MachineState): void {
    const known = this.#applied.get(this.#appliedTo)
    if (known === undefined) return
    if (state.appliedIndex < this.#appliedTo || state.hash !== known) {
      throw new Violation(
        `${id} ended at ${state.appliedIndex}, others at ${this.#appliedTo}, or with another state`,
      )
    }
  }
}

function termAt(log: LogState, index: number): number | undefined {
  if (index === log.snapshot.index) return log.snapshot.term
  const entry: Entry | undefined = log.entries[index - log.snapshot.index - 1]
  return entry?.term
}
