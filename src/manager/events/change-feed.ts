import type { Store, View } from '../../store/store.js'

/** The tables whose objects clients can list. */
const watchedTables = ['nodes', 'services', 'tasks', 'networks', 'secrets', 'configs', 'volumes'] as const
export type WatchedTable = (typeof watchedTables)[number]

/** An object that was written or removed. The store's view has what became of it. */
export interface Changed {
  readonly table: WatchedTable
  readonly id: string
  /** The store's version then. */
  readonly version: number
}

/** Removals that are remembered. A client that missed more must list the objects again. */
const keptRemovals = 10_000
/** Forgetting moves all the others, so it happens in steps. */
const forgetStep = 200

/**
 * Which objects changed since some version of the store, for clients that lost their connection. Versions are the same on
 * all managers, so that a client can go on at another one. Objects carry the version of their last change; only removals
 * are remembered here.
 */
export class ChangeFeed {
  readonly #store: Pick<Store, 'view' | 'appliedIndex' | 'watch'>
  readonly #listeners = new Set<(changed: Changed) => void>()
  #removals: Changed[] = []
  /** All removals after this version are remembered. */
  #knownSince: number

  constructor(store: Pick<Store, 'view' | 'appliedIndex' | 'watch'>) {
    this.#store = store
    this.#knownSince = store.appliedIndex
    store.watch(({ index, changes }) => {
      for (const { table, id, after } of changes) {
        if (!isWatched(table)) continue
        const changed = { table, id, version: index }
        if (after === undefined) this.#removals.push(changed)
        for (const listener of this.#listeners) listener(changed)
      }
      if (this.#removals.length > keptRemovals + forgetStep) this.#forget()
    })
  }

  get version(): number {
    return this.#store.appliedIndex
  }

  get view(): View {
    return this.#store.view
  }

  /** Changes after `version`, oldest first. Undefined if some of them are no longer known. */
  since(version: number): readonly Changed[] | undefined {
    if (version < this.#knownSince || version > this.version) return undefined
    const { view } = this
    const written = watchedTables.flatMap((table) =>
      view[table]
        .unsorted()
        .filter((object) => object.version > version)
        .map((object): Changed => ({ table, id: object.id, version: object.version })),
    )
    const removed = this.#removals.filter((removal) => removal.version > version)
    return [...written, ...removed].sort((a, b) => a.version - b.version)
  }

  /** Calls `listener` with every change from now on, in order, once the view has it. */
  listen(listener: (changed: Changed) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  #forget(): void {
    const forgotten = this.#removals.splice(0, this.#removals.length - keptRemovals)
    this.#knownSince = forgotten.at(-1)?.version ?? this.#knownSince
  }
}

function isWatched(table: string): table is WatchedTable {
  return (watchedTables as readonly string[]).includes(table)
}
