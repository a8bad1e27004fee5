import { blobColumn, numberColumn, textColumn, type Sealer, type SqlOp, type SqlRow } from '../db/index.js'
import { tableNames, type Meta, type TableName } from '../model/objects.js'
import { FlushSegments, putSegmentState, type ObjectDatabase } from './segments.js'

/**
 * Converts a database of data format 1, which has a row for each object, to segments. Does nothing with other databases.
 * One transaction makes the whole change, so a crash leaves either the old format or the new one.
 * @throws {SealError} if a row does not open: the key is wrong, or the file is damaged.
 */
export async function convertFormat1(db: ObjectDatabase, sealer: Sealer): Promise<void> {
  const tables = await db.read("SELECT name FROM sqlite_schema WHERE name = 'stored_objects'")
  if (tables.length === 0) return
  const [state] = await db.read('SELECT applied_index FROM stored_state')
  const appliedIndex = state === undefined ? 0 : numberColumn(state, 'applied_index')
  const specs = new Map((await readRows(db, 'specs')).map((row) => [row['id'], openRow(sealer, row)]))
  const flush = 1
  const segments = new FlushSegments(sealer, flush)
  const ops: SqlOp[] = []
  for (const table of tableNames) {
    const objects = (await readRows(db, table)).map((row) => ({
      ...(openRow(sealer, row) as Meta),
      ...(table === 'tasks' && { spec: specs.get(row['spec']) }),
    }))
    ops.push(...segments.put({ table, objects, gone: [] }))
  }
  await db.write([
    ...ops,
    putSegmentState({ appliedIndex, base: flush, flush, entries: segments.entries }),
    { sql: 'DROP TABLE stored_objects', params: [] },
    { sql: 'DROP TABLE stored_state', params: [] },
  ])
}

/** The newest valid row of each object. A row without data marks a deleted object. */
function readRows(db: ObjectDatabase, kind: TableName | 'specs'): Promise<readonly SqlRow[]> {
  // With max(), SQLite takes the other columns from the row that has the maximum.
  return db.read(
    `SELECT kind, object.id, max(object.flush), spec, data FROM stored_objects AS object, stored_state AS valid
      WHERE kind = ? AND object.flush BETWEEN valid.base AND valid.flush
      GROUP BY object.id HAVING data IS NOT NULL`,
    [kind],
  )
}

function openRow(sealer: Sealer, row: SqlRow): unknown {
  const context = `object/${textColumn(row, 'kind')}/${textColumn(row, 'id')}`
  return JSON.parse(Buffer.from(sealer.open(blobColumn(row, 'data'), context)).toString())
}
