import {
  blobColumn,
  manifestSchema,
  numberColumn,
  putManifest,
  reseal,
  sealedManifests,
  textColumn,
  type Database,
  type Manifest,
  type SealedColumn,
  type Sealer,
  type SqlOp,
  type SqlRow,
} from '../../env/db/index.js'
import type { Entry, EntryKind, HardState, RaftMembership, SnapshotMetadata } from '../core/index.js'
import { emptyLogState, type RaftBatch, type LogState, type LogStorage } from './log-storage.js'

/** The tables of the Raft log, for `openDatabase`. */
export const raftLogSchema: readonly string[] = [
  `CREATE TABLE IF NOT EXISTS raft_entries (
    entry_index INTEGER PRIMARY KEY, term INTEGER NOT NULL, kind INTEGER NOT NULL, data BLOB NOT NULL)`,
  `CREATE TABLE IF NOT EXISTS raft_hard_state (
    id INTEGER PRIMARY KEY CHECK (id = 1), term INTEGER NOT NULL, voted_for TEXT, commit_index INTEGER NOT NULL)`,
  `CREATE TABLE IF NOT EXISTS raft_snapshots (
    slot TEXT PRIMARY KEY, snapshot_index INTEGER NOT NULL, term INTEGER NOT NULL, membership BLOB NOT NULL)`,
  manifestSchema,
]

const insertEntry = 'INSERT INTO raft_entries (entry_index, term, kind, data) VALUES (?, ?, ?, ?)'
const putHardState =
  'INSERT OR REPLACE INTO raft_hard_state (id, term, voted_for, commit_index) VALUES (1, ?, ?, ?)'
const putSnapshot =
  'INSERT OR REPLACE INTO raft_snapshots (slot, snapshot_index, term, membership) VALUES (?, ?, ?, ?)'

const unstage: SqlOp = { sql: "DELETE FROM raft_snapshots WHERE slot = 'staged'", params: [] }

/** Rows to delete per compaction transaction. 1,000 take about 2 ms; 10,000 would stall commits for 40 ms. */
const compactStep = 1000
const loadPage = 1000

/** Write option: once a log write fails, the database rejects all later ones, so that the log never has a gap. */
export const raftLogChain = { chain: 'raft log' }

/** These numbers are stored on disk. Never reuse or reorder them. */
const kindNumbers: Readonly<Record<EntryKind, number>> = { data: 0, membership: 1, noop: 2 }
const kinds: readonly EntryKind[] = ['data', 'membership', 'noop']

/**
 * Stores the Raft log in SQLite. Index and term are in plaintext. Payloads and memberships are encrypted and bound to
 * their row, so an attacker can neither read them nor swap rows unnoticed.
 */
export class SqliteLog implements LogStorage {
  readonly #db: Database
  readonly #sealer: Sealer
  /** The last index that is written or queued. Saving an entry at or below it truncates the log first. */
  #lastIndex = 0
  /** First index that may still be in the table. */
  #firstIndex = 1
  #snapshotIndex = 0
  #stagedIndex = 0
  #hardState = emptyLogState.hardState
  /**
   * The index and kind (membership or no-op) of every entry that is not a data entry. An entry's authentication tag
   * does not cover its kind, so this list is stored in the encrypted `manifest` to detect tampering.
   */
  #otherKinds: readonly IndexedKind[] = []

  constructor(db: Database, sealer: Sealer) {
    this.#db = db
    this.#sealer = sealer
  }

  /**
   * A summary of the log, including all writes since `load`. It is stored encrypted, to detect missing or altered rows.
   */
  get manifest(): Manifest {
    const { term, votedFor = null, commit } = this.#hardState
    const indexes = {
      snapshot: this.#snapshotIndex,
      staged: this.#stagedIndex,
      last: Math.max(this.#lastIndex, this.#snapshotIndex),
    }
    return { name: 'raft log', summary: { term, votedFor, commit, indexes, kinds: this.#otherKinds } }
  }

  async load(): Promise<LogState> {
    const hardState = await this.#loadHardState()
    const snapshot = (await this.#loadSnapshot('current')) ?? emptyLogState.snapshot
    const staged = await this.#loadSnapshot('staged')
    const entries: Entry[] = []
    for (let after = snapshot.index; ;) {
      const rows = await this.#db.read(
        'SELECT * FROM raft_entries WHERE entry_index > ? ORDER BY entry_index LIMIT ?',
        [after, loadPage],
      )
      for (const row of rows) entries.push(this.#toEntry(row))
      const last = entries.at(-1)
      if (last === undefined || rows.length < loadPage) break
      after = last.index
    }
    for (const [i, entry] of entries.entries()) {
      const expected = snapshot.index + 1 + i
      if (entry.index !== expected) throw new Error(`${this.#db.path}: raft entry ${expected} is missing`)
    }
    this.#snapshotIndex = snapshot.index
    this.#lastIndex = entries.at(-1)?.index ?? snapshot.index
    this.#stagedIndex = staged?.index ?? 0
    this.#hardState = hardState
    this.#otherKinds = listOtherKinds(entries)
    const oldest = await this.#db.read('SELECT min(entry_index) AS first FROM raft_entries')
    const first = oldest[0]?.['first']
    this.#firstIndex = typeof first === 'number' ? first : this.#lastIndex + 1
    return { hardState, snapshot, staged, entries }
  }

  save(batch: RaftBatch): Promise<void> {
    const ops: SqlOp[] = []
    const first = batch.entries[0]
    if (batch.snapshot !== undefined) {
      ops.push(
        { sql: 'DELETE FROM raft_entries', params: [] },
        this.#putSnapshot('current', batch.snapshot),
        unstage,
      )
      this.#snapshotIndex = batch.snapshot.index
      this.#lastIndex = batch.snapshot.index
      this.#firstIndex = batch.snapshot.index + 1
      this.#stagedIndex = 0
      this.#otherKinds = []
    } else if (first !== undefined && first.index <= this.#lastIndex) {
      ops.push({ sql: 'DELETE FROM raft_entries WHERE entry_index >= ?', params: [first.index] })
      this.#otherKinds = this.#otherKinds.filter(([index]) => index < first.index)
    }
    for (const entry of batch.entries) {
      const data = this.#sealer.seal(entry.data, entryContext(entry.index, entry.term))
      ops.push({ sql: insertEntry, params: [entry.index, entry.term, kindNumbers[entry.kind], data] })
      this.#lastIndex = entry.index
    }
    const { term, votedFor, commit } = batch.hardState
    ops.push({ sql: putHardState, params: [term, votedFor ?? null, commit] })
    this.#hardState = batch.hardState
    this.#otherKinds = [...this.#otherKinds, ...listOtherKinds(batch.entries)]
    return this.#write(ops)
  }

  stageSnapshot(snapshot: SnapshotMetadata | undefined): Promise<void> {
    const op = snapshot === undefined ? unstage : this.#putSnapshot('staged', snapshot)
    this.#stagedIndex = snapshot?.index ?? 0
    return this.#write([op])
  }

  #write(ops: readonly SqlOp[]): Promise<void> {
    return this.#db.write([...ops, putManifest(this.#sealer, this.manifest)], raftLogChain)
  }

  async compact(snapshot: SnapshotMetadata): Promise<void> {
    if (snapshot.index <= this.#snapshotIndex) return
    this.#snapshotIndex = snapshot.index
    this.#otherKinds = this.#otherKinds.filter(([index]) => index > snapshot.index)
    await this.#write([this.#putSnapshot('current', snapshot)])
    // Delete in batches, so that commits can run in between. After a crash, `load` skips the leftover rows, and the
    // next compaction deletes them.
    while (this.#firstIndex <= snapshot.index) {
      const upTo = Math.min(this.#firstIndex + compactStep - 1, snapshot.index)
      this.#firstIndex = upTo + 1
      await this.#db.write(
        [{ sql: 'DELETE FROM raft_entries WHERE entry_index <= ?', params: [upTo] }],
        raftLogChain,
      )
    }
  }

  /** Re-encrypts old rows with the current data key. It is safe to abort and run again. */
  async reseal(signal: AbortSignal): Promise<void> {
    for (const sealed of sealedColumns) await reseal(this.#db, this.#sealer, sealed, signal)
  }

  async #loadHardState(): Promise<HardState> {
    const [row] = await this.#db.read('SELECT * FROM raft_hard_state WHERE id = 1')
    if (row === undefined) return emptyLogState.hardState
    return {
      term: numberColumn(row, 'term'),
      votedFor: row['voted_for'] === null ? undefined : textColumn(row, 'voted_for'),
      commit: numberColumn(row, 'commit_index'),
    }
  }

  async #loadSnapshot(slot: 'current' | 'staged'): Promise<SnapshotMetadata | undefined> {
    const [row] = await this.#db.read('SELECT * FROM raft_snapshots WHERE slot = ?', [slot])
    if (row === undefined) return undefined
    const index = numberColumn(row, 'snapshot_index')
    const term = numberColumn(row, 'term')
    const json = this.#sealer.open(blobColumn(row, 'membership'), snapshotContext(slot, index, term))
    return { index, term, membership: JSON.parse(Buffer.from(json).toString()) as RaftMembership }
  }

  #putSnapshot(slot: 'current' | 'staged', snapshot: SnapshotMetadata): SqlOp {
    const { index, term, membership } = snapshot
    const json = Buffer.from(JSON.stringify(membership))
    const sealed = this.#sealer.seal(json, snapshotContext(slot, index, term))
    return { sql: putSnapshot, params: [slot, index, term, sealed] }
  }

  #toEntry(row: SqlRow): Entry {
    const index = numberColumn(row, 'entry_index')
    const term = numberColumn(row, 'term')
    const kind = kinds[numberColumn(row, 'kind')]
    if (kind === undefined) throw new Error(`${this.#db.path}: raft entry ${index} is of an unknown kind`)
    return { index, term, kind, data: this.#sealer.open(blobColumn(row, 'data'), entryContext(index, term)) }
  }
}

type IndexedKind = readonly [index: number, kind: number]

function listOtherKinds(entries: readonly Entry[]): readonly IndexedKind[] {
  return entries.filter(({ kind }) => kind !== 'data').map(({ index, kind }) => [index, kindNumbers[kind]])
}

const sealedColumns: readonly SealedColumn[] = [
  sealedManifests,
  {
    table: 'raft_entries',
    column: 'data',
    key: ['entry_index'],
    context: (row) => entryContext(numberColumn(row, 'entry_index'), numberColumn(row, 'term')),
  },
  {
    table: 'raft_snapshots',
    column: 'membership',
    key: ['slot'],
    context: (row) =>
      snapshotContext(
        textColumn(row, 'slot'),
        numberColumn(row, 'snapshot_index'),
        numberColumn(row, 'term'),
      ),
  },
]

function entryContext(index: number, term: number): string {
  return `raft entry ${index} ${term}`
}

function snapshotContext(slot: string, index: number, term: number): string {
  return `raft snapshot ${slot} ${index} ${term}`
}
