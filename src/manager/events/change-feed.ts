import { Condition } from '../../env/condition.js'
import { stackLabel, getStackName } from '../../model/stacks/stack.js'
import type { Change, Store, View } from '../../store/store.js'
import { listAttempts } from '../policy/deployments.js'

/** The store tables that API clients can list and watch. */
const watchedTables = [
  'nodes',
  'services',
  'tasks',
  'networks',
  'secrets',
  'configs',
  'volumes',
  'deployments',
] as const
export type WatchedTable = (typeof watchedTables)[number]

/** Identifies an object that was written or removed. Its current state is in the store's view. */
export interface Changed {
  readonly table: WatchedTable
  readonly id: string
  /** The store's version at the time of the change. */
  readonly version: number
  /** The stack whose state may have changed with it. */
  readonly stack?: string | undefined
}

type Watched = NonNullable<ReturnType<View[WatchedTable]['get']>>

/**
 * Returns the changes that clients see for a stored object. That is normally one. A deployment yields one per run
 * (attempt), because the API lists each run under its own ID.
 */
function toVisibleChanges(
  table: WatchedTable,
  object: Watched | undefined,
  version: number,
): readonly Changed[] {
  if (object === undefined) return []
  if ('stack' in object)
    return listAttempts(object).map(({ id }) => ({ table, id, version, stack: object.stack }))
  const stack =
    'serviceAnnotations' in object
      ? object.serviceAnnotations.labels[stackLabel]
      : table === 'services'
        ? getStackName(object)
        : undefined
  return [{ table, id: object.id, version, stack }]
}

/** Number of removals to remember. A client that missed more must list the objects again. */
const keptRemovals = 10_000
/** Old removals are dropped in batches of this size, because each drop shifts the whole array. */
const forgetStep = 200

/**
 * Lists the objects that changed since a given store version, so that a client can catch up after reconnecting.
 * Versions are the same on all managers, so the client can reconnect to any of them. Only removals need to be recorded
 * here, because existing objects carry the version of their last change.
 */
export class ChangeFeed {
  /** Reports each commit, whichever tables it changes. */
  readonly committed = new Condition()
  readonly #store: Pick<Store, 'view' | 'appliedIndex' | 'watch'>
  readonly #listeners = new Set<(changed: Changed) => void>()
  /**
   * The version of the last commit that touched no stack's objects, such as a change of a node. It may affect any
   * stack.
   */
  #generalVersion = 0
  /** The version of each stack's last change, if that is after `#generalVersion`. */
  readonly #versionByStack = new Map<string, number>()
  #removals: Changed[] = []
  /** All removals after this version are remembered. */
  #knownSince: number

  constructor(store: Pick<Store, 'view' | 'appliedIndex' | 'watch'>) {
    this.#store = store
    this.#knownSince = store.appliedIndex
    store.watch(({ index, changes }) => {
      const stacks = new Set<string>()
      for (const { table, before, after } of changes.filter(isWatched)) {
        const written = toVisibleChanges(table, after, index)
        // An object whose stack label has changed counts as removed from its old stack.
        const removed = toVisibleChanges(table, before, index).filter(
          (old) => !written.some(({ id, stack }) => id === old.id && stack === old.stack),
        )
        this.#removals.push(...removed)
        for (const changed of [...removed, ...written]) {
          if (changed.stack !== undefined) stacks.add(changed.stack)
          for (const listener of this.#listeners) listener(changed)
        }
      }
      this.#noteCommit(index, stacks)
      if (this.#removals.length > keptRemovals + forgetStep) this.#forget()
      this.committed.notify()
    })
  }

  get version(): number {
    return this.#store.appliedIndex
  }

  /**
   * Returns the version of the last commit that concerns a stack: one that changed its services, tasks or deployments,
   * or one that touched no stack and so may affect all of them.
   */
  getStackVersion(stack: string): number {
    return this.#versionByStack.get(stack) ?? this.#generalVersion
  }

  get view(): View {
    return this.#store.view
  }

  /**
   * Returns the changes after `version`, oldest first. Returns undefined if the history does not reach back that far,
   * or if there are more than `limit` changes.
   */
  since(version: number, limit = Infinity): readonly Changed[] | undefined {
    if (version < this.#knownSince || version > this.version) return undefined
    const { view } = this
    const written = watchedTables.flatMap((table) =>
      view[table]
        .unsorted()
        .filter((object) => object.version > version)
        .flatMap((object) => toVisibleChanges(table, object, object.version)),
    )
    const removed = this.#removals.filter((removal) => removal.version > version)
    if (written.length + removed.length > limit) return undefined
    return [...written, ...removed].sort((a, b) => a.version - b.version)
  }

  /** Calls `listener` for every future change, in order, after the change is visible in the store. */
  listen(listener: (changed: Changed) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  #noteCommit(version: number, stacks: ReadonlySet<string>): void {
    for (const stack of stacks) this.#versionByStack.set(stack, version)
    if (stacks.size > 0) return
    this.#generalVersion = version
    this.#versionByStack.clear()
  }

  #forget(): void {
    const forgotten = this.#removals.splice(0, this.#removals.length - keptRemovals)
    this.#knownSince = forgotten.at(-1)?.version ?? this.#knownSince
  }
}

function isWatched(change: Change): change is Extract<Change, { table: WatchedTable }> {
  return (watchedTables as readonly string[]).includes(change.table)
}
