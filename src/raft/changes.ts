import { NotLeaderError, type Entry } from './core/index.js'

interface PendingChange {
  readonly index: number
  readonly term: number
  readonly resolve: () => void
  readonly reject: (error: Error) => void
}

/** Tracks the membership changes that this member has proposed, until they are committed. */
export class PendingChanges {
  #changes: PendingChange[] = []

  add(index: number, term: number): Promise<void> {
    return new Promise((resolve, reject) => this.#changes.push({ index, term, resolve, reject }))
  }

  /**
   * Resolves the promise for the membership change proposed at this entry's index. Rejects it instead if another leader
   * has overwritten that index.
   */
  onApplied(entry: Entry): void {
    const change = this.#changes.find(({ index }) => index === entry.index)
    if (change === undefined) return
    this.#changes = this.#changes.filter((other) => other !== change)
    if (change.term === entry.term) change.resolve()
    else change.reject(new NotLeaderError(undefined, 'another change took its place'))
  }

  /** Rejects all pending changes, because a deposed leader may not find out soon whether they were committed. */
  onLeadershipLost(): void {
    this.fail(new NotLeaderError(undefined, 'leadership was lost; the change may or may not happen'))
  }

  fail(error: Error): void {
    const changes = this.#changes
    this.#changes = []
    for (const change of changes) change.reject(error)
  }
}
