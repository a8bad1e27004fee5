import assert from 'node:assert/strict'
import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { DatabaseThread, Sealer, type SqlOp } from '../../../src/db/index.js'
import { convertFormat1 } from '../../../src/store/convert-format-1.js'
import { loadObjects, objectSchema } from '../../../src/store/persistence.js'
import { aService, aTask } from '../../lib/builders.js'

const sealer = Sealer.of(new Uint8Array(32).fill(7))

const format1 = [
  `CREATE TABLE stored_objects (kind TEXT NOT NULL, id TEXT NOT NULL, flush INTEGER NOT NULL, spec TEXT, data BLOB,
    PRIMARY KEY (kind, id, flush)) WITHOUT ROWID`,
  `CREATE TABLE stored_state (id INTEGER PRIMARY KEY CHECK (id = 1), applied_index INTEGER NOT NULL,
    flush INTEGER NOT NULL, base INTEGER NOT NULL, untidy INTEGER NOT NULL)`,
]
/** Flushes 2 to 4 are valid, and contain the log up to index 70. */
const state: SqlOp = { sql: 'INSERT INTO stored_state VALUES (1, 70, 4, 2, 1)', params: [] }

function row(
  kind: string,
  id: string,
  flush: number,
  value: object | null,
  spec: string | null = null,
): SqlOp {
  const data = value && sealer.seal(Buffer.from(JSON.stringify(value)), `object/${kind}/${id}`)
  return { sql: 'INSERT INTO stored_objects VALUES (?, ?, ?, ?, ?)', params: [kind, id, flush, spec, data] }
}

async function oldDatabase(t: TestContext, rows: readonly SqlOp[]): Promise<DatabaseThread> {
  const folder = await mkdtemp(join(tmpdir(), 'skep-format-'))
  const db = await DatabaseThread.open(join(folder, 'test.db'), { schema: [...format1, ...objectSchema] })
  t.after(() => db.close().then(() => rm(folder, { recursive: true })))
  await db.write(rows)
  return db
}

test('an upgraded manager keeps the newest valid version of each object', async (t) => {
  const web = aService({ id: 'web' })
  const task = aTask({ id: 'task', serviceId: 'web' })
  const db = await oldDatabase(t, [
    state,
    row('services', 'before-snapshot', 1, aService({ id: 'before-snapshot' })),
    row('services', 'deleted', 2, aService({ id: 'deleted' })),
    row('services', 'deleted', 3, null),
    row('services', 'web', 2, { ...web, specVersion: 20 }),
    row('services', 'web', 4, web),
    row('services', 'web', 5, { ...web, specVersion: 50 }),
    row('specs', '2.0', 2, task.spec),
    row('tasks', 'task', 3, { ...task, spec: null }, '2.0'),
  ])
  const objects = [
    { table: 'services', object: web },
    { table: 'tasks', object: task },
  ]
  await assert.rejects(convertFormat1(db, Sealer.of(new Uint8Array(32))), { name: 'SealError' })
  for (let start = 0; start < 2; start++) {
    await convertFormat1(db, sealer)
    // The order of the fields matters too, because states are compared as JSON.
    assert.equal(JSON.stringify(await loadObjects(db, sealer)), JSON.stringify({ appliedIndex: 70, objects }))
  }
})

test('an upgraded manager that never wrote its objects applies the whole log', async (t) => {
  const db = await oldDatabase(t, [])
  await convertFormat1(db, sealer)
  assert.deepEqual(await loadObjects(db, sealer), { appliedIndex: 0, objects: [] })
})
