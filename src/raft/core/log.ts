import { InvariantError, type Entry, type SnapshotMetadata } from './types.js'

/** The approximate size of an entry on the wire, without its payload. */
const entryOverheadBytes = 16

/**
 * The Raft log in memory, starting after the snapshot. Entries stay in memory until compaction, so that the protocol
 * never waits for a disk read. The node compacts as soon as the store has persisted its objects.
 */
export class RaftLog {
  /** Entry `i` has index `#start + 1 + i`. */
  #entries: Entry[]
  #start: number
  #startTerm: number
  #committed: number
  #applied: number
  /** The last index that was handed out to be written to disk. */
  #taken: number
  #stable: number
  #epoch = 0

  /** @throws {InvariantError} if the entries have gaps, or the commit or applied index lies outside the log. */
  constructor(
    start: Pick<SnapshotMetadata, 'index' | 'term'>,
    entries: readonly Entry[],
    commit: number,
    appliedIndex: number,
  ) {
    this.#start = start.index
    this.#startTerm = start.term
    this.#entries = [...entries]
    for (const [i, entry] of entries.entries()) {
      if (entry.index !== start.index + 1 + i) {
        throw new InvariantError(`the log has a gap before entry ${entry.index}`)
      }
    }
    if (appliedIndex < start.index) {
      throw new InvariantError(`the state ends at ${appliedIndex}, but the log begins after ${start.index}`)
    }
    if (appliedIndex > this.lastIndex) {
      throw new InvariantError(`the state is at ${appliedIndex}, but the log ends at ${this.lastIndex}`)
    }
    if (commit > this.lastIndex) {
      throw new InvariantError(`committed up to ${commit}, but the log ends at ${this.lastIndex}`)
    }
    // The stored commit index may lag. Applied entries and the snapshot are known to be committed.
    this.#committed = Math.max(commit, appliedIndex, start.index)
    this.#applied = appliedIndex
    this.#taken = this.lastIndex
    this.#stable = this.lastIndex
  }

  /** The index just before the first entry that is still in the log. */
  get start(): number {
    return this.#start
  }

  get lastIndex(): number {
    return this.#start + this.#entries.length
  }

  get lastTerm(): number {
    return this.#entries.at(-1)?.term ?? this.#startTerm
  }

  get committed(): number {
    return this.#committed
  }

  /** The last index that was handed out to be applied to the state machine. */
  get applied(): number {
    return this.#applied
  }

  /** Last index known to be on this member's disk. */
  get stable(): number {
    return this.#stable
  }

  /**
   * A counter that increases whenever entries are overwritten. It lets `saved` ignore a disk write that began before
   * the overwrite and therefore stored the old entries.
   */
  get epoch(): number {
    return this.#epoch
  }

  /** Returns the term of the entry at `index`, or undefined if the index is outside the log. */
  term(index: number): number | undefined {
    if (index === this.#start) return this.#startTerm
    return this.#entries[index - this.#start - 1]?.term
  }

  /** Appends an entry that this member created as leader. */
  append(entry: Entry): void {
    if (entry.index !== this.lastIndex + 1) throw new InvariantError('own entries go to the end of the log')
    this.#entries.push(entry)
  }

  /**
   * Appends a leader's entries after `prevIndex`. Replaces the first conflicting entry and all that follow it.
   * @returns the index of the last given entry, or undefined if the logs do not match at `prevIndex`.
   */
  tryAppend(prevIndex: number, prevTerm: number, entries: readonly Entry[]): number | undefined {
    if (this.term(prevIndex) !== prevTerm) return undefined
    const fresh = entries.findIndex((entry) => this.term(entry.index) !== entry.term)
    const first = entries[fresh]
    if (first !== undefined) {
      if (first.index <= this.#committed) {
        throw new InvariantError(`entry ${first.index} is committed and would be replaced`)
      }
      if (first.index <= this.lastIndex) {
        this.#entries.length = first.index - this.#start - 1
        this.#taken = Math.min(this.#taken, first.index - 1)
        this.#stable = Math.min(this.#stable, first.index - 1)
        this.#epoch++
      }
      // `push(...entries)` could exceed the maximum number of call arguments.
      for (const entry of entries.slice(fresh)) this.#entries.push(entry)
    }
    return prevIndex + entries.length
  }

  /** Finds the last entry at or before `index` whose term is at most `term`. Two logs cannot match beyond it. */
  findAtMost(index: number, term: number): { index: number; term: number } {
    let at = Math.min(index, this.lastIndex)
    for (; at > this.#start; at--) {
      const found = this.term(at)
      if (found !== undefined && found <= term) return { index: at, term: found }
    }
    return { index: at, term: this.term(at) ?? 0 }
  }

  /** Raises the commit index; never lowers it. @throws {InvariantError} if `index` is beyond the log. */
  commitTo(index: number): void {
    if (index <= this.#committed) return
    if (index > this.lastIndex) {
      throw new InvariantError(`told to commit ${index}, but the log ends at ${this.lastIndex}`)
    }
    this.#committed = index
  }

  /** Returns the entries in [`from`, `to`], limited to about `maxBytes`. The first one is always included. */
  from(from: number, to: number, maxBytes: number): Entry[] {
    const entries: Entry[] = []
    let bytes = 0
    for (let i = from - this.#start - 1; i < to - this.#start; i++) {
      const entry = this.#entries[i]
      if (entry === undefined) break
      bytes += entry.data.byteLength + entryOverheadBytes
      if (entries.length > 0 && bytes > maxBytes) break
      entries.push(entry)
    }
    return entries
  }

  /** Entries in (`after`, `to`]. */
  range(after: number, to: number): Entry[] {
    return this.#entries.slice(after - this.#start, to - this.#start)
  }

  /** Returns the entries that have not yet been handed out to be written to disk. */
  takeUnsaved(): Entry[] {
    const entries = this.range(this.#taken, this.lastIndex)
    this.#taken = this.lastIndex
    return entries
  }

  /** Returns the committed entries that have not yet been handed out to be applied, up to about `maxBytes`. */
  takeCommitted(maxBytes: number): Entry[] {
    const entries = this.from(this.#applied + 1, this.#committed, maxBytes)
    this.#applied += entries.length
    return entries
  }

  /**
   * Records that the entries up to `index` are on disk. Does nothing if `epoch` is outdated: entries were then
   * overwritten during the disk write, and a later call will report the new ones.
   */
  saved(index: number, epoch: number): void {
    if (epoch === this.#epoch) this.#stable = Math.max(this.#stable, index)
  }

  /** Replaces the whole log with a snapshot. The state machine installs the snapshot's data separately. */
  restore(snapshot: SnapshotMetadata): void {
    this.#entries = []
    this.#start = snapshot.index
    this.#startTerm = snapshot.term
    this.#committed = snapshot.index
    this.#applied = snapshot.index
    this.#taken = snapshot.index
    this.#stable = snapshot.index
    this.#epoch++
  }

  /** Discards the entries up to `index`, which must be applied and on disk. Returns false if there are none. */
  compact(index: number): boolean {
    if (index > this.#applied || index > this.#stable) {
      throw new InvariantError(`entry ${index} is not applied and saved, so it cannot be compacted`)
    }
    const term = this.term(index)
    if (index <= this.#start || term === undefined) return false
    this.#entries.splice(0, index - this.#start)
    this.#start = index
    this.#startTerm = term
    return true
  }
}
