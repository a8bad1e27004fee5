interface Entry {
  readonly revision: number
  readonly id: string
}

/** Entries kept at least; twice as many at most. A node that is further behind gets the whole table. */
const keptEntries = 512

/** What has changed in a table, and when. Remembers the latest changes only. */
export class ChangeLog {
  readonly #entries: Entry[] = []
  /** Changes up to this revision may be missing. */
  #forgotten: number

  /** @param revision of the table as it is now. */
  constructor(revision: number) {
    this.#forgotten = revision
  }

  note(revision: number, id: string): void {
    this.#entries.push({ revision, id })
    if (this.#entries.length <= 2 * keptEntries) return
    const gone = this.#entries.splice(0, keptEntries)
    this.#forgotten = gone.at(-1)?.revision ?? this.#forgotten
  }

  /** What has changed after `revision`; undefined where that is no longer known. */
  since(revision: number): ReadonlySet<string> | undefined {
    if (revision < this.#forgotten) return undefined
    const changed = new Set<string>()
    for (let at = this.#entries.length - 1; at >= 0; at--) {
      const entry = this.#entries[at]
      if (entry === undefined || entry.revision <= revision) break
      changed.add(entry.id)
    }
    return changed
  }
}
