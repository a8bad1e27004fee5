import { createHash } from 'node:crypto'
import { isDeepStrictEqual } from 'node:util'
import {
  blobColumn,
  manifestSchema,
  numberColumn,
  putManifest,
  readManifest,
  type Database,
  type Manifest,
  type SealedColumn,
  type Sealer,
  type SqlOp,
  type SqlRow,
} from '../env/db/index.js'
import { getOrInsert } from '../env/maps.js'
import { tableNames, type Meta, type Service, type TableName, type Task } from '../model/objects.js'
import type { TaskSpec } from '../model/spec/index.js'
import { SpecSharing, type StoredObject } from './spec-sharing.js'
import { asWritten } from './upgraded.js'

/**
 * The SQLite schema for cluster objects. Each flush appends segments: encrypted JSON with the objects that changed
 * since the previous flush. The newest segment that contains an object holds its state. Only the flushes from `base` to
 * `flush` in `segment_state` are valid. A large flush can therefore use many small transactions, which do not block the
 * Raft log, and still take effect atomically.
 */
export const objectSchema: readonly string[] = [
  `CREATE TABLE IF NOT EXISTS segments (
    flush INTEGER NOT NULL, number INTEGER NOT NULL, data BLOB NOT NULL, PRIMARY KEY (flush, number))`,
  `CREATE TABLE IF NOT EXISTS segment_state (
    id INTEGER PRIMARY KEY CHECK (id = 1), applied_index INTEGER NOT NULL, base INTEGER NOT NULL,
    flush INTEGER NOT NULL, entries INTEGER NOT NULL)`,
  manifestSchema,
]

/** The part of the node's database that object persistence needs. */
export type ObjectDatabase = Pick<Database, 'read' | 'write'>

/** The range of valid flushes (`base` to `flush`), and the log index that they reflect. */
export interface SegmentState {
  readonly appliedIndex: number
  readonly base: number
  readonly flush: number
  /** The number of objects in the valid segments, including outdated and deleted ones. */
  readonly entries: number
  /** A hash chain over the valid segments. It is stored only in the encrypted `Manifest`, not in `segment_state`. */
  readonly digest: string
}

const emptyState: SegmentState = { appliedIndex: 0, base: 0, flush: 0, entries: 0, digest: '' }
const manifestName = 'object tables'

export interface ChangedObjects {
  readonly table: TableName
  readonly objects: Iterable<Meta>
  /** IDs of deleted objects. */
  readonly gone: readonly string[]
}

type AnyObject = StoredObject['object']

/** The decrypted content of a segment. Each task in `objects` holds an index into `specs` instead of its spec. */
interface Segment {
  readonly table: TableName
  readonly objects: readonly AnyObject[]
  readonly gone: readonly string[]
  readonly specs: readonly TaskSpec[]
}

/**
 * The fields that most tasks of a service have in common. If a field equals that of the previous task, the segment
 * stores `sameAsPrevious` instead. Loaded tasks then share one copy, which saves memory and startup time.
 */
const commonFields = ['serviceId', 'serviceAnnotations', 'endpoint'] as const
const sameAsPrevious = 0
/** A full segment with more tasks than this has only small ones. Comparing their fields would slow the start down. */
const fewTasks = 40

export interface StoredState {
  /** Index of the last Raft entry applied to these objects. Later entries must be replayed. */
  readonly appliedIndex: number
  readonly objects: readonly StoredObject[]
  /**
   * The manifest (a summary including a hash of the segments), recomputed from the loaded data. If it differs from the
   * stored manifest, the database is corrupt.
   */
  readonly manifest: Manifest
}

/** The target length of a segment's JSON. Encoding and encrypting that much takes less than a millisecond. */
const segmentLength = 64 * 1024
/** Batch size: the number of segments written or deleted per transaction, or read per query. */
export const segmentsAtOnce = 8

/** Builds the segments of one flush. */
export class FlushSegments {
  readonly #sealer: Sealer
  readonly #flush: number
  readonly #base: number
  #count = 0
  #entries: number
  #digest: string

  /** @param isComplete true if the flush contains all objects, so that it replaces all earlier segments. */
  constructor(sealer: Sealer, previous: SegmentState, isComplete: boolean) {
    const kept = isComplete ? emptyState : previous
    this.#sealer = sealer
    this.#flush = previous.flush + 1
    this.#base = isComplete ? this.#flush : previous.base
    this.#entries = kept.entries
    this.#digest = kept.digest
  }

  /** Returns the `segment_state` values to write in order to commit the segments built so far. */
  stateAt(appliedIndex: number): SegmentState {
    return {
      appliedIndex,
      base: this.#base,
      flush: this.#flush,
      entries: this.#entries,
      digest: this.#digest,
    }
  }

  /** Lazily yields the statements that store the changes of one table. */
  *put({ table, objects, gone }: ChangedObjects): Generator<SqlOp> {
    let segment = new SegmentText(table)
    for (const object of objects) {
      segment.add(asWritten(object))
      if (segment.length < segmentLength) continue
      yield this.#insert(segment)
      segment = new SegmentText(table)
    }
    segment.gone = gone
    if (segment.entries > 0) yield this.#insert(segment)
  }

  #insert(segment: SegmentText): SqlOp {
    this.#entries += segment.entries
    const number = this.#count++
    const text = Buffer.from(segment.toString())
    this.#digest = extendDigest(this.#digest, text)
    const data = this.#sealer.seal(text, segmentContext(this.#flush, number))
    return {
      sql: 'INSERT INTO segments (flush, number, data) VALUES (?, ?, ?)',
      params: [this.#flush, number, data],
    }
  }
}

/** Builds the JSON of a segment, one object at a time. */
class SegmentText {
  readonly #table: TableName
  readonly #objects: string[] = []
  readonly #specs: string[] = []
  readonly #specAt = new Map<TaskSpec, number>()
  #lastTask: Task | undefined
  gone: readonly string[] = []
  length = 0

  constructor(table: TableName) {
    this.#table = table
  }

  get entries(): number {
    return this.#objects.length + this.gone.length
  }

  add(object: Meta): void {
    const text = JSON.stringify(this.#table === 'tasks' ? this.#abridged(object as Task) : object)
    this.#objects.push(text)
    this.length += text.length
  }

  toString(): string {
    const gone = JSON.stringify(this.gone)
    return `{"table":"${this.#table}","objects":[${this.#objects.join()}],"gone":${gone},"specs":[${this.#specs.join()}]}`
  }

  #abridged(task: Task): StoredTask {
    let spec = this.#specAt.get(task.spec)
    if (spec === undefined) {
      const text = JSON.stringify(task.spec)
      spec = this.#specs.push(text) - 1
      this.length += text.length
      this.#specAt.set(task.spec, spec)
    }
    const stored: StoredTask = { ...task, spec }
    const last = this.#lastTask
    this.#lastTask = task
    if (last?.spec !== task.spec) return stored
    for (const field of commonFields)
      if (task[field] !== undefined && isDeepStrictEqual(task[field], last[field]))
        stored[field] = sameAsPrevious
    return stored
  }
}

/**
 * A task in a segment. Loading overwrites its fields in place to preserve their order, which matters when two copies of
 * the state are compared.
 */
interface StoredTask extends Meta, Partial<Record<(typeof commonFields)[number], unknown>> {
  /** The task's spec. Until it is resolved, this is its index in the segment's `specs` list. */
  spec: TaskSpec | number | undefined
}

/**
 * Loads all objects, without writing anything.
 * @throws {SealError} if a segment cannot be decrypted, because the key is wrong or the file is corrupt.
 * @throws {Error} if objects are missing.
 */
export async function loadObjects(db: ObjectDatabase, sealer: Sealer): Promise<StoredState> {
  const state = await readStateRow(db)
  let { entries, digest } = emptyState
  const sharing = new SpecSharing()
  const tables = new Map(tableNames.map((table) => [table, new Map<string, AnyObject>()]))
  for await (const text of readSegments(db, sealer, state)) {
    const { table, objects, gone, specs } = JSON.parse(text.toString()) as Segment
    entries += objects.length + gone.length
    digest = extendDigest(digest, text)
    if (table === 'tasks') completeTasks(objects as readonly StoredTask[], specs, sharing)
    // Keep unknown tables from a newer skepd, so that the caller can reject them.
    const found = getOrInsert(tables, table, () => new Map())
    for (const object of objects) found.set(object.id, object)
    for (const id of gone) found.delete(id)
  }
  if (entries !== state.entries) throw new Error(`it has ${entries} of ${state.entries} stored objects`)
  const listRows = (table: TableName) => [...(tables.get(table)?.values() ?? [])]
  shareSpecs(listRows('services') as readonly Service[], listRows('tasks') as readonly StoredTask[])
  const objects = [...tables.keys()].flatMap((table) =>
    listRows(table).map((object) => ({ table, object }) as StoredObject),
  )
  return {
    appliedIndex: state.appliedIndex,
    objects,
    manifest: { name: manifestName, summary: { ...state, digest } },
  }
}

/**
 * Tasks with large specs fill a segment after a few. They share their parts with earlier segments at once, or loading
 * would hold a copy for each replica.
 */
function completeTasks(tasks: readonly StoredTask[], specs: readonly TaskSpec[], sharing: SpecSharing): void {
  const sharedSpecs = specs.map((spec) => sharing.share(spec))
  let last: StoredTask | undefined
  for (const task of tasks) {
    task.spec = sharedSpecs[Number(task.spec)]
    for (const field of commonFields) {
      const value = task[field]
      if (value === sameAsPrevious) task[field] = last?.[field]
      else if (value instanceof Object && tasks.length <= fewTasks) task[field] = sharing.share(value)
    }
    last = task
  }
}

function extendDigest(digest: string, text: Buffer): string {
  return createHash('sha256').update(digest).update(text).digest('base64')
}

function shareSpecs(services: readonly Service[], tasks: readonly StoredTask[]): void {
  const sharing = new SpecSharing()
  for (const service of services) sharing.learn(service)
  const shared = new Map<TaskSpec, TaskSpec>()
  for (const task of tasks) {
    const { spec } = task
    if (typeof spec !== 'object') throw new Error(`the database lacks the spec of task ${task.id}`)
    task.spec = getOrInsert(shared, spec, () => sharing.share(spec))
  }
}

/** Yields the decrypted segments in write order. Prefetches the next batch while it decrypts the current one. */
async function* readSegments(
  db: ObjectDatabase,
  sealer: Sealer,
  { base, flush }: Pick<SegmentState, 'base' | 'flush'>,
): AsyncGenerator<Buffer> {
  const readAfter = (row: SqlRow | undefined) =>
    db.read(
      `SELECT flush, number, data FROM segments WHERE (flush, number) > (?, ?) AND flush <= ?
        ORDER BY flush, number LIMIT ${segmentsAtOnce}`,
      [...(row === undefined ? [base, -1] : getPrimaryKey(row)), flush],
    )
  for (let rows = await readAfter(undefined); rows.length > 0;) {
    const next = readAfter(rows.at(-1))
    // Prevent an unhandled rejection in case decryption throws below.
    next.catch(() => undefined)
    for (const row of rows) {
      const opened = sealer.open(blobColumn(row, 'data'), segmentContext(...getPrimaryKey(row)))
      yield Buffer.from(opened.buffer, opened.byteOffset, opened.byteLength)
    }
    rows = await next
  }
}

/**
 * Reads the range of valid segments from the authenticated manifest instead of the plain `segment_state` row, so that a
 * corrupt row cannot cause the wrong segments to be deleted.
 */
export async function readSegmentState(db: ObjectDatabase, sealer: Sealer): Promise<SegmentState> {
  return ((await readManifest(db, sealer, manifestName)) as SegmentState | undefined) ?? emptyState
}

async function readStateRow(db: ObjectDatabase): Promise<Omit<SegmentState, 'digest'>> {
  const [row] = await db.read('SELECT * FROM segment_state')
  if (row === undefined) return emptyState
  return {
    appliedIndex: numberColumn(row, 'applied_index'),
    base: numberColumn(row, 'base'),
    flush: numberColumn(row, 'flush'),
    entries: numberColumn(row, 'entries'),
  }
}

export function putSegmentState(sealer: Sealer, state: SegmentState): readonly SqlOp[] {
  const { appliedIndex, base, flush, entries } = state
  const row = {
    sql: 'INSERT OR REPLACE INTO segment_state (id, applied_index, base, flush, entries) VALUES (1, ?, ?, ?, ?)',
    params: [appliedIndex, base, flush, entries],
  }
  return [row, putManifest(sealer, { name: manifestName, summary: state })]
}

/** Deletes all segments outside the valid range, in small batches that do not block the Raft log. */
export async function deleteStraySegments(db: ObjectDatabase, { base, flush }: SegmentState): Promise<void> {
  for (;;) {
    const strays = await db.read(
      `SELECT flush, number FROM segments WHERE flush < ? OR flush > ? LIMIT ${segmentsAtOnce}`,
      [base, flush],
    )
    if (strays.length === 0) return
    await db.write(
      strays.map((row) => ({
        sql: 'DELETE FROM segments WHERE flush = ? AND number = ?',
        params: getPrimaryKey(row),
      })),
    )
  }
}

/** Tells `reseal`, which re-encrypts the database, where the `segments` table keeps its encrypted data. */
export const sealedObjects: SealedColumn = {
  table: 'segments',
  column: 'data',
  key: ['flush', 'number'],
  context: (row) => segmentContext(...getPrimaryKey(row)),
}

function getPrimaryKey(row: SqlRow): [flush: number, number: number] {
  return [numberColumn(row, 'flush'), numberColumn(row, 'number')]
}

/** The encryption context, which binds a segment to its row. */
function segmentContext(flush: number, number: number): string {
  return `segment ${flush} ${number}`
}
