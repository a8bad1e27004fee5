import { crc32 } from 'node:zlib'
import {
  blobColumn,
  manifestSchema,
  numberColumn,
  putManifest,
  textColumn,
  type Database,
  type Manifest,
  type SealedColumn,
  type Sealer,
  type SqlOp,
  type SqlRow,
} from '../../env/db/index.js'
import { splitIntoChunks } from '../../env/chunks.js'
import type { Env } from '../../env/env.js'
import type { TryKey } from '../../env/error-boundary.js'
import type { Companion } from '../../store/persistence.js'
import type { Commit } from '../../store/store.js'
import { toEvent, type SwarmEvent } from './event.js'

/** Number of events kept, separately for tasks and for other objects. Docker keeps 256, in memory. */
const keptEvents = 10_000

/** Task events are stored separately, because they are so frequent that they would displace the others. */
type Kind = 'objects' | 'tasks'
const kinds: readonly Kind[] = ['objects', 'tasks']

/** Maximum number of events per row, so that encrypting a row takes only a few milliseconds. */
const rowEvents = 500
/** A full row has about 200 kB, but most have a single event. */
const rowsPerRead = 4

/** Each row holds an encrypted batch of events of one kind. */
export const eventSchema: readonly string[] = [
  `CREATE TABLE IF NOT EXISTS events (
    seq INTEGER PRIMARY KEY, kind TEXT NOT NULL, count INTEGER NOT NULL,
    first_ms INTEGER NOT NULL, last_ms INTEGER NOT NULL, data BLOB NOT NULL)`,
  manifestSchema,
]

const sealedEvents: SealedColumn = {
  table: 'events',
  column: 'data',
  key: ['seq'],
  context: (row) => rowContext(numberColumn(row, 'seq')),
}

/** An inclusive range in Unix nanoseconds. An undefined bound is open. */
export interface TimeRange {
  readonly since: bigint | undefined
  readonly until: bigint | undefined
}

export interface EventQuery extends TimeRange {
  /** Whether to include task events. */
  readonly tasks: boolean
}

export type EventListener = (event: SwarmEvent) => void

/** The unencrypted columns of a row, in the table's order. */
type EventColumns = readonly [seq: number, kind: string, count: number, firstMs: number, lastMs: number]

interface KeptRow {
  readonly seq: number
  readonly count: number
  /** CRC-32 of the unencrypted columns. */
  readonly checksum: number
}

interface NewRow extends KeptRow {
  readonly columns: EventColumns
  readonly kind: Kind
  readonly events: readonly SwarmEvent[]
}

/**
 * The history of cluster events, as seen by this manager. Events are saved in the same transaction as the object
 * changes that caused them, so a restart neither loses nor repeats any. A manager that caught up from a snapshot has no
 * events for the log entries that it skipped.
 */
export class EventLog implements Companion {
  readonly sealed = sealedEvents
  readonly #env: Env
  readonly #db: Pick<Database, 'read'>
  readonly #sealer: Sealer
  readonly #kept: Readonly<Record<Kind, KeptRow[]>>
  readonly #listeners = new Set<EventListener>()
  #pending: SwarmEvent[] = []
  #nextSeq: number
  /** Sequence number of the last row written to disk. Events in rows up to this one are no longer in `#pending`. */
  #durableSeq: number

  /** @param rows the rows on disk, in order. `open` reads them. */
  constructor(
    env: Env,
    db: Pick<Database, 'read'>,
    sealer: Sealer,
    rows: readonly (KeptRow & { readonly kind: string })[] = [],
  ) {
    this.#env = env
    this.#db = db
    this.#sealer = sealer
    this.#durableSeq = rows.at(-1)?.seq ?? 0
    this.#nextSeq = this.#durableSeq + 1
    this.#kept = {
      objects: rows.filter(({ kind }) => kind === 'objects'),
      tasks: rows.filter(({ kind }) => kind === 'tasks'),
    }
  }

  /** Loads the event log from a database that has `eventSchema`. @throws {SealError} if a row is damaged. */
  static async open(env: Env, db: Pick<Database, 'read'>, sealer: Sealer): Promise<EventLog> {
    const rows = (await db.read('SELECT * FROM events ORDER BY seq')).map((row) => {
      const number = (column: string) => numberColumn(row, column)
      const kind = textColumn(row, 'kind')
      sealer.open(blobColumn(row, 'data'), sealedEvents.context(row))
      return {
        kind,
        ...keptRow([number('seq'), kind, number('count'), number('first_ms'), number('last_ms')]),
      }
    })
    return new EventLog(env, db, sealer, rows)
  }

  get manifest(): Manifest {
    return buildManifest(kinds.flatMap((kind) => this.#kept[kind]))
  }

  /** Records the events of a commit. Must be called for each commit, in order. */
  onCommit({ changes }: Commit): void {
    const nowMs = this.#env.nowMs()
    for (const change of changes) {
      const event = this.#tryKey(change.id, () => toEvent(change, nowMs))
      if (event === undefined) continue
      this.#pending.push(event)
      for (const listener of this.#listeners) this.#tryKey(change.id, () => listener(event))
    }
    // Drop the oldest unwritten events to limit memory use. The backlog only gets this large if disk writes fail.
    if (this.#pending.length > 4 * keptEvents) this.#pending = this.#pending.slice(-2 * keptEvents)
  }

  /**
   * Catches an error, and skips only that event. Otherwise the same Raft entry would crash all managers, and again
   * after each restart.
   */
  readonly #tryKey: TryKey = (id, work) => {
    try {
      return work()
    } catch (err) {
      this.#env.log.error({ id, err }, 'could not publish an event; skipping it')
      return undefined
    }
  }

  /** Calls `listener` with every event from now on, those of tasks included. */
  listen(listener: EventListener): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /**
   * Returns the events in a time range that happened before this call, oldest first. It reads them in batches as they
   * are taken, so a slow reader holds few in memory, but misses those that are pruned meanwhile.
   * @throws {SealError} if a row cannot be decrypted.
   */
  range(query: EventQuery): AsyncIterable<readonly SwarmEvent[]> {
    return this.#batches(query, this.#durableSeq, [...this.#pending])
  }

  async *#batches(query: EventQuery, lastSeq: number, pending: readonly SwarmEvent[]) {
    const isWanted = (event: SwarmEvent) => (query.tasks || event.type !== 'task') && isWithin(event, query)
    const since = toMs(query.since, 0)
    const until = toMs(query.until, Number.MAX_SAFE_INTEGER)
    for (let seq = -1; ;) {
      const rows = await this.#db.read(
        `SELECT seq, data FROM events WHERE seq > ? AND seq <= ? AND last_ms >= ? AND first_ms <= ? AND kind IN ('objects', ?)
          ORDER BY seq LIMIT ${rowsPerRead}`,
        [seq, lastSeq, since, until, query.tasks ? 'tasks' : 'objects'],
      )
      if (rows.length === 0) break
      for (const row of rows) {
        seq = numberColumn(row, 'seq')
        yield this.#decode(row).filter(isWanted)
      }
    }
    yield pending.filter(isWanted)
  }

  /**
   * Implements `Companion`: returns the SQL that stores the pending events and deletes the oldest rows. The store runs
   * it in its own transaction, and then calls `done`.
   */
  take(): { readonly ops: Iterable<SqlOp>; readonly done: () => void } {
    const taken = this.#pending
    const takenCount = taken.length
    const rows = kinds.flatMap((kind) => {
      const isKind = ({ type }: SwarmEvent) => (type === 'task') === (kind === 'tasks')
      // Write only the newest `keptEvents` events of each kind. Older ones would be pruned right away.
      const events = taken.slice(0, takenCount).filter(isKind).slice(-keptEvents)
      return splitIntoChunks(events, rowEvents).map((piece) => newRow(this.#nextSeq++, kind, piece))
    })
    const outdated = kinds.map((kind) => ({ kind, seqs: this.#outdated(kind, countRows(rows, kind)) }))
    const done = () => {
      // Search for the last written event instead of counting, because older events may have been dropped in the meantime.
      const last = taken[takenCount - 1]
      this.#pending = this.#pending.slice(this.#pending.findLastIndex((event) => event === last) + 1)
      for (const { kind, seqs } of outdated) this.#kept[kind].splice(0, seqs.length)
      for (const { kind, columns } of rows) this.#kept[kind].push(keptRow(columns))
      this.#durableSeq = rows.at(-1)?.seq ?? this.#durableSeq
    }
    return {
      ops: this.#write(
        rows,
        outdated.flatMap(({ seqs }) => seqs),
        buildManifest([
          ...outdated.flatMap(({ kind, seqs }) => this.#kept[kind].slice(seqs.length)),
          ...rows,
        ]),
      ),
      done,
    }
  }

  /** Yields the statements lazily, so that the caller can pause between them. Encrypting thousands of events is slow. */
  *#write(rows: readonly NewRow[], outdated: readonly number[], manifest: Manifest): Generator<SqlOp> {
    for (const row of rows) yield this.#put(row)
    for (const seq of outdated) yield { sql: 'DELETE FROM events WHERE seq = ?', params: [seq] }
    if (rows.length + outdated.length > 0) yield putManifest(this.#sealer, manifest)
  }

  /** Returns the oldest rows that can be deleted once `added` new events are stored. */
  #outdated(kind: Kind, added: number): readonly number[] {
    const rows = this.#kept[kind]
    let surplus = rows.reduce((sum, { count }) => sum + count, added) - keptEvents
    const seqs: number[] = []
    for (const { seq, count } of rows) {
      if (surplus < count) break
      surplus -= count
      seqs.push(seq)
    }
    return seqs
  }

  #put({ seq, columns, events }: NewRow): SqlOp {
    const plain = JSON.stringify(events.map((event) => ({ ...event, timeNs: event.timeNs.toString() })))
    return {
      sql: 'INSERT INTO events (seq, kind, count, first_ms, last_ms, data) VALUES (?, ?, ?, ?, ?, ?)',
      params: [...columns, this.#sealer.seal(Buffer.from(plain), rowContext(seq))],
    }
  }

  #decode(row: SqlRow): readonly SwarmEvent[] {
    const plain = this.#sealer.open(blobColumn(row, 'data'), rowContext(numberColumn(row, 'seq')))
    const events = JSON.parse(Buffer.from(plain).toString()) as (Omit<SwarmEvent, 'timeNs'> & {
      readonly timeNs: string
    })[]
    return events.map((event) => ({ ...event, timeNs: BigInt(event.timeNs) }))
  }
}

function newRow(seq: number, kind: Kind, events: readonly SwarmEvent[]): NewRow {
  const timesMs = events.map(({ timeNs }) => Number(timeNs / 1_000_000n))
  const columns = [seq, kind, events.length, Math.min(...timesMs), Math.max(...timesMs)] as const
  return { kind, events, columns, ...keptRow(columns) }
}

function keptRow(columns: EventColumns): KeptRow {
  return { seq: columns[0], count: columns[2], checksum: crc32(columns.join()) }
}

/** Summarizes the stored rows, so that a missing or altered row can be detected. */
function buildManifest(rows: readonly KeptRow[]): Manifest {
  const checksum = rows.reduce((sum, row) => sum + row.checksum, 0)
  return { name: 'event log', summary: { rows: rows.length, checksum } }
}

function countRows(rows: readonly NewRow[], kind: Kind): number {
  return rows.reduce((sum, row) => sum + (row.kind === kind ? row.events.length : 0), 0)
}

export function isWithin({ timeNs }: SwarmEvent, { since, until }: TimeRange): boolean {
  return (since === undefined || timeNs >= since) && (until === undefined || timeNs <= until)
}

function toMs(timeNs: bigint | undefined, otherwise: number): number {
  return timeNs === undefined ? otherwise : Number(timeNs / 1_000_000n)
}

/** The associated data for encrypting a row, which binds the ciphertext to its sequence number. */
function rowContext(seq: number): string {
  return `events/${seq}`
}
