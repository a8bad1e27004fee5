import { abortable } from '../env/abortable.js'
import { reseal, sealedManifests, type SealedColumn, type Sealer, type SqlOp } from '../env/db/index.js'
import type { Env } from '../env/env.js'
import { groupBy } from '../env/group-by.js'
import { getOrInsert } from '../env/maps.js'
import { inSlices, ownTurn } from '../env/turns.js'
import { tableNames, type Meta, type TableName } from '../model/objects.js'
import {
  deleteStraySegments,
  FlushSegments,
  putSegmentState,
  readSegmentState,
  sealedObjects,
  segmentsAtOnce,
  type ObjectDatabase,
  type SegmentState,
  type ChangedObjects,
} from './segments.js'
import { decodeSnapshot } from './snapshot.js'
import type { StoredObject } from './spec-sharing.js'
import type { Commit, Store } from './store.js'

/**
 * How long to wait before writing changed objects to the database, so that short-lived states are never written. The
 * changes are safe in the Raft log meanwhile.
 */
const flushDelayMs = 5000
/**
 * Extra outdated object versions to tolerate on disk before a full rewrite. This avoids constantly rewriting a small
 * store.
 */
const toleratedEntries = 1000
/** How many objects of an incoming snapshot are written at a time. */
const snapshotChunk = 500

/** Other data that is persisted together with the objects, such as the events of the same commits. */
export interface Companion {
  /**
   * Returns the SQL statements for the data not yet written. They are generated lazily, and run in the same transaction
   * that commits the objects. `done` is called once that is on disk. If the flush fails, the next `take` must
   * include the same data again.
   */
  take(): { readonly ops: Iterable<SqlOp>; readonly done: () => void }
  /** The database column that holds this data, encrypted with the manager's data key. */
  readonly sealed: SealedColumn
}

interface Staged {
  readonly state: SegmentState
  readonly objects: readonly StoredObject[]
}

/** A snapshot that is on disk but not yet installed. */
export interface StagedObjects {
  /** Replaces the state with the snapshot, first on disk and then in memory. */
  install(): Promise<void>
  discard(): void
}

/**
 * Writes the store's changed objects, in the background, to the database that holds the Raft log. Each such write is
 * called a flush. A restart loads them and applies only the later entries, so the log can be compacted. `segments.ts`
 * describes the format.
 */
export class ObjectPersistence {
  readonly #env: Env
  readonly #db: ObjectDatabase
  readonly #sealer: Sealer
  readonly #store: Store
  readonly #onPersisted: (index: number) => void
  readonly #companion: Companion | undefined
  readonly #unwatch: () => void
  /** IDs of the objects that have changed since the last flush. */
  #dirty = new Map<TableName, Set<string>>()
  #cancelTimer: (() => void) | undefined
  /** A lock for writing segments. A flush or `reseal` holds it, and so does a snapshot that is not yet installed. */
  #busy: Promise<void> = Promise.resolve()
  #discardStaged: (() => void) | undefined
  #state: SegmentState | undefined
  readonly #stop = new AbortController()

  /** @param onPersisted called with a log index once the state up to it is on disk, so the log can be compacted. */
  constructor(
    env: Env,
    db: ObjectDatabase,
    sealer: Sealer,
    store: Store,
    onPersisted: (index: number) => void,
    companion?: Companion,
  ) {
    this.#env = env
    this.#db = db
    this.#sealer = sealer
    this.#store = store
    this.#onPersisted = onPersisted
    this.#companion = companion
    this.#unwatch = store.watch((commit) => this.#onCommit(commit))
  }

  /** Writes all applied changes. If the disk fails, it rejects and keeps the changes for the next flush. */
  async flush(): Promise<void> {
    this.#cancelTimer?.()
    this.#cancelTimer = undefined
    const release = await this.#acquire()
    try {
      await this.#writeDirty()
    } finally {
      release()
    }
  }

  /** Writes the remaining changes and stops. Discards a staged snapshot. */
  async stop(): Promise<void> {
    this.#stop.abort(new Error('this manager is stopping'))
    this.#unwatch()
    this.#discardStaged?.()
    await this.flush()
  }

  /**
   * Saves a snapshot received from another member to disk, but does not install it yet. Flushes are blocked until the
   * caller installs or discards it.
   * @throws if the snapshot is incomplete or the disk fails. The current state is unaffected.
   */
  async stage(index: number, content: AsyncIterable<Uint8Array>): Promise<StagedObjects> {
    const release = await this.#acquire()
    let isSettled = false
    const settle = () => {
      if (isSettled) throw new Error(`the snapshot of ${index} is installed or discarded already`)
      isSettled = true
      this.#discardStaged = undefined
    }
    try {
      const staged = await this.#writeStaged(content, index)
      const discard = () => {
        if (isSettled) return
        settle()
        release()
      }
      this.#discardStaged = discard
      if (this.#stop.signal.aborted) discard()
      return {
        discard,
        install: async () => {
          settle()
          try {
            await this.#install(staged)
          } finally {
            release()
          }
        },
      }
    } catch (error) {
      release()
      throw error
    }
  }

  /** Re-encrypts old rows with the current data key, and blocks flushes meanwhile. Safe to abort and run again. */
  async reseal(signal: AbortSignal): Promise<void> {
    const release = await this.#acquire()
    try {
      await reseal(this.#db, this.#sealer, sealedObjects, signal)
      if (this.#companion !== undefined) await reseal(this.#db, this.#sealer, this.#companion.sealed, signal)
      await reseal(this.#db, this.#sealer, sealedManifests, signal)
    } finally {
      release()
    }
  }

  async #acquire(): Promise<() => void> {
    const before = this.#busy
    let release = () => {}
    this.#busy = new Promise((resolve) => (release = resolve))
    await before
    return release
  }

  #onCommit({ changes }: Commit): void {
    for (const { table, id } of changes) this.#markDirty(table, id)
    this.#schedule()
  }

  #markDirty(table: TableName, id: string): void {
    getOrInsert(this.#dirty, table, () => new Set()).add(id)
  }

  #schedule(): void {
    if (this.#stop.signal.aborted) return
    this.#cancelTimer ??= this.#env.after(flushDelayMs, () => {
      this.#cancelTimer = undefined
      this.flush().catch((error: unknown) => {
        this.#env.log.error(
          { err: error },
          'could not write objects to their tables; they are still in the raft log, retrying',
        )
        this.#schedule()
      })
    })
  }

  /**
   * Deletes the rows that are not part of the current state, such as leftovers of an interrupted flush. Returns the
   * record of which flushes are valid.
   */
  async #cleanState(): Promise<SegmentState> {
    this.#state ??= await readSegmentState(this.#db, this.#sealer)
    await deleteStraySegments(this.#db, this.#state)
    return this.#state
  }

  async #writeDirty(): Promise<void> {
    const state = await this.#cleanState()
    const index = this.#store.appliedIndex
    if (index === state.appliedIndex) return
    const dirty = this.#dirty
    const isComplete = this.#isMostlyOutdated(state)
    // Collect the objects now, while the store is at `index`. They are immutable, so commits cannot alter them
    // mid-write.
    const changes = isComplete ? this.#allObjects() : this.#collectChanges(dirty)
    this.#dirty = new Map()
    const companion = this.#companion?.take()
    const segments = new FlushSegments(this.#sealer, state, isComplete)
    try {
      const last = await this.#writeAllButLast(putAll(segments, changes))
      const along: SqlOp[] = []
      await inSlices(this.#env, companion?.ops ?? [], (op) => along.push(op))
      const next = segments.stateAt(index)
      await this.#db.write([...last, ...along, ...putSegmentState(this.#sealer, next)])
      this.#state = next
    } catch (error) {
      for (const [table, ids] of dirty) for (const id of ids) this.#markDirty(table, id)
      throw error
    }
    companion?.done()
    this.#onPersisted(index)
    if (isComplete) await this.#deleteOutdated()
  }

  /** Whether outdated object versions on disk outnumber the live objects, so that a full rewrite is worthwhile. */
  #isMostlyOutdated({ entries }: SegmentState): boolean {
    const present = tableNames.reduce((sum, table) => sum + this.#store.view[table].size, 0)
    return entries > 2 * present + toleratedEntries
  }

  #allObjects(): readonly ChangedObjects[] {
    return tableNames.map((table) => ({ table, objects: this.#store.view[table].unsorted(), gone: [] }))
  }

  #collectChanges(dirty: ReadonlyMap<TableName, ReadonlySet<string>>): readonly ChangedObjects[] {
    return Array.from(dirty, ([table, ids]) => {
      const objects: Meta[] = []
      const gone: string[] = []
      for (const id of ids) {
        const object = this.#store.view[table].get(id)
        if (object === undefined) gone.push(id)
        else objects.push(object)
      }
      return { table, objects, gone }
    })
  }

  /** Deletes the rows that a full rewrite or a snapshot has superseded. If this fails, the next flush retries. */
  async #deleteOutdated(): Promise<void> {
    await this.#cleanState().catch((error: unknown) => {
      this.#env.log.warn({ err: error }, 'could not delete outdated objects; retrying later')
    })
  }

  async #writeStaged(content: AsyncIterable<Uint8Array>, index: number): Promise<Staged> {
    const segments = new FlushSegments(this.#sealer, await this.#cleanState(), true)
    const objects: StoredObject[] = []
    let chunk: StoredObject[] = []
    const write = async () => {
      const changes = Array.from(
        groupBy(chunk, ({ table }) => table),
        ([table, stored]) => ({
          table,
          objects: stored.map(({ object }) => object),
          gone: [],
        }),
      )
      chunk = []
      await this.#db.write(await this.#writeAllButLast(putAll(segments, changes)))
    }
    for await (const stored of decodeSnapshot(iterateUntilAborted(this.#stop.signal, content))) {
      objects.push(stored)
      chunk.push(stored)
      if (chunk.length === snapshotChunk) await write()
    }
    await write()
    return { state: segments.stateAt(index), objects }
  }

  async #install({ state, objects }: Staged): Promise<void> {
    await this.#db.write(putSegmentState(this.#sealer, state))
    this.#state = state
    this.#store.restore(state.appliedIndex, objects)
    this.#dirty = new Map()
    this.#onPersisted(state.appliedIndex)
    await this.#deleteOutdated()
  }

  /** Writes the statements in short transactions. Returns the last, partial batch for the caller to commit. */
  async #writeAllButLast(ops: Iterable<SqlOp>): Promise<readonly SqlOp[]> {
    const some: SqlOp[] = []
    for (const op of ops) {
      some.push(op)
      if (some.length === segmentsAtOnce) await this.#db.write(some.splice(0))
      else await ownTurn(this.#env)
    }
    return some
  }
}

function* putAll(segments: FlushSegments, changes: Iterable<ChangedObjects>): Generator<SqlOp> {
  for (const change of changes) yield* segments.put(change)
}

/** Yields the items of `content`, and throws as soon as `signal` aborts, even while it waits for an item. */
async function* iterateUntilAborted<T>(signal: AbortSignal, content: AsyncIterable<T>): AsyncGenerator<T> {
  const iterator = content[Symbol.asyncIterator]()
  for (;;) {
    const result = await abortable(signal, iterator.next())
    if (result.done === true) return
    yield result.value
  }
}

export { loadObjects, objectSchema, type StoredState } from './segments.js'
export { encodeSnapshot } from './snapshot.js'
