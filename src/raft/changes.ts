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

  /** Resolves the pending change at the index of `entry`, or rejects it if another leader's entry has replaced it. */
  onApplied(entry: Entry): void {
    const change = this.#changes.find(({ index }) => index === entry.index)
    if (change === undefined) return
    this.#changes = this.#changes.filter((other) => other !== change)
    if (change.term === entry.term) change.resolve()
    else change.reject(new NotLeaderError(undefined, 'another change took its place'))
  }

  /** Fails pending changes, because a former leader does not learn their outcome in time. */
  onLeadershipLost(): void {
    this.fail(new NotLeaderError(undefined, 'leadership was lost; the change may or may not happen'))
  }

  fail(error: Error): void {
    const changes = this.#changes
    this.#changes = []
    for (const change of changes) change.reject(error)
  }
}
