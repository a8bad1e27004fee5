interface Entry {
  readonly revision: number
  readonly id: string
}

/** The log keeps between this many entries and twice as many. A node that is further behind gets the whole table. */
const keptEntries = 512

/**
 * Records which entries (endpoints, services or nodes) of the overlay network state changed in recent revisions, so
 * that nodes can be sent deltas. A revision is the Raft index of a commit.
 */
export class ChangeLog {
  readonly #entries: Entry[] = []
  /** The log has every change made after this revision. Older changes may have been dropped. */
  #forgotten: number

  /** @param revision the table's current revision. */
  constructor(revision: number) {
    this.#forgotten = revision
  }

  note(revision: number, id: string): void {
    this.#entries.push({ revision, id })
    if (this.#entries.length <= 2 * keptEntries) return
    const gone = this.#entries.splice(0, keptEntries)
    this.#forgotten = gone.at(-1)?.revision ?? this.#forgotten
  }

  /** Returns the IDs that changed after `revision`, or undefined if the log no longer reaches back that far. */
  since(revision: number): ReadonlySet<string> | undefined {
    if (revision < this.#forgotten) return undefined
    const newer = this.#entries.slice(this.#entries.findLastIndex((entry) => entry.revision <= revision) + 1)
    return new Set(newer.reverse().map(({ id }) => id))
  }
}
