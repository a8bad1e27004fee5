import { isDeepStrictEqual } from 'node:util'
import {
  type Database,
  manifestSchema,
  putManifest,
  readManifest,
  textColumn,
  type Manifest,
  type Sealer,
} from '../env/db/index.js'
import type { IoEnv } from '../env/io.js'
import { EventLog, eventSchema } from '../manager/events/event-log.js'
import { formatProblem } from '../model/data-format.js'
import { SwarmError } from '../model/errors.js'
import { raftLogSchema, SqliteLog } from '../raft/index.js'
import { loadObjects, objectSchema, type StoredState } from '../store/persistence.js'
import { databaseFailure, missingFile } from './damage.js'

/** A manager's open database, and its verified content. */
export interface ManagerDatabase {
  readonly db: Database
  readonly stored: StoredState
  readonly events: EventLog
}

const schema = [...new Set([...raftLogSchema, ...objectSchema, ...eventSchema])]
/** The schema of data format 2, which has no `manifests` table. */
const schemaWithoutManifests = schema.filter((sql) => sql !== manifestSchema)

/**
 * Opens `manager.db`, and verifies all of it before anything is written, deleted or served.
 * @param mayCreate true only for a new Raft member. For an existing member, an empty database means lost votes and
 * entries.
 * @throws {SwarmError} Internal if the file is missing or damaged; FailedPrecondition if its format is too old.
 * @throws {DatabaseError} if the disk fails.
 */
export async function openManagerDatabase(
  env: IoEnv,
  path: string,
  sealer: Sealer,
  mayCreate = false,
): Promise<ManagerDatabase> {
  let db: Database | undefined
  try {
    if (!mayCreate) checkSize(env, path)
    db = await env.openDatabase(path, mayCreate ? schemaWithoutManifests : [])
    const hasManifests = await checkStructure(db)
    const stored = await loadObjects(db, sealer)
    const events = await EventLog.open(env, db, sealer)
    const log = new SqliteLog(db, sealer)
    const { snapshot } = await log.load()
    if (stored.appliedIndex < snapshot.index) throw new Error('the objects are older than the raft log')
    const loaded = [stored.manifest, log.manifest, events.manifest]
    await (hasManifests ? checkManifests : addManifests)(db, sealer, loaded)
    return { db, stored, events }
  } catch (error) {
    await db?.close()
    throw databaseFailure(path, error)
  }
}

/**
 * Rejects a missing or empty file. SQLite would replace a file of at most one byte with a new database, and delete its
 * write-ahead log.
 */
function checkSize({ files }: IoEnv, path: string): void {
  const size = files.size(path)
  if (size === undefined) throw missingFile(path)
  if (size <= 1) throw new Error('the file is empty')
}

/**
 * Runs SQLite's integrity check and verifies the schema. With a damaged index or free list, reads may all succeed while
 * later writes corrupt the data.
 * @returns whether the database has the `manifests` table, according to both the file header and the schema.
 */
async function checkStructure(db: Database): Promise<boolean> {
  const [check = {}] = await db.read('PRAGMA integrity_check(1)')
  const result = textColumn(check, 'integrity_check')
  if (result !== 'ok') throw new Error(result.split('\n').at(-1))

  const tables = await db.read("SELECT name, sql FROM sqlite_schema WHERE type = 'table'")
  // This table identifies a database in the obsolete data format 1. `format.json` normally tells us the format, but a
  // swarm folder that was copied by hand lacks that file.
  if (tables.some(({ name }) => name === 'stored_objects')) {
    throw new SwarmError('FailedPrecondition', `cannot use ${db.path}: ${formatProblem(1)}`)
  }
  const [header] = await db.read('PRAGMA user_version')
  const hasManifests = header?.['user_version'] !== 0
  const found = new Set(tables.map((table) => canonical(textColumn(table, 'sql'))))
  for (const sql of schema) {
    if (found.has(canonical(sql)) !== (hasManifests || sql !== manifestSchema)) {
      throw new Error(`the table ${canonical(sql).split(' ')[2]} is missing or has changed`)
    }
  }
  return hasManifests
}

const canonical = (sql: string): string => sql.replace('IF NOT EXISTS ', '').replace(/\s+/g, ' ')

async function checkManifests(db: Database, sealer: Sealer, loaded: readonly Manifest[]): Promise<void> {
  for (const { name, summary } of loaded) {
    if (!isDeepStrictEqual(await readManifest(db, sealer, name), summary)) {
      throw new Error(`the content of the ${name} is not what this manager wrote`)
    }
  }
  // A flipped header bit can make the file read-only. This no-op write detects that before Raft depends on a write.
  await db.write([{ sql: 'DELETE FROM manifests WHERE false', params: [] }])
}

function addManifests(db: Database, sealer: Sealer, loaded: readonly Manifest[]): Promise<void> {
  return db.write([
    { sql: manifestSchema, params: [] },
    { sql: 'PRAGMA user_version = 1', params: [] },
    ...loaded.map((manifest) => putManifest(sealer, manifest)),
  ])
}
