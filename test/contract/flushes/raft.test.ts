import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DatabaseConnection } from '../../../src/env/db/connection.js'
import { DatabaseThread } from '../../../src/env/db/database-thread.js'
import { Sealer } from '../../../src/env/db/index.js'
import { systemFiles } from '../../../src/env/system-files.js'
import { WitnessDirectory } from '../../../src/node/roles/witness-directory.js'
import { raftLogSchema, SqliteLog } from '../../../src/raft/index.js'
import { needs } from '../../lib/needs.js'
import { strictDisk } from './strict-disk.js'

const skip = needs('netns')

test('the Raft log keeps each saved vote and entry', { skip }, async (t) => {
  const disk = await strictDisk(t)
  const open = async () => {
    const db = await DatabaseThread.open(disk.path('manager.db'), { schema: raftLogSchema })
    t.after(() => db.close())
    const log = new SqliteLog(db, Sealer.of(Buffer.alloc(32)))
    return { log, ...(await log.load()) }
  }
  const hardState = { term: 3, votedFor: 'm2', commit: 0 }
  const entries = [1, 2].map(
    (index) => ({ index, term: 3, kind: 'data', data: Buffer.from('write') }) as const,
  )
  const { log } = await open()
  for (const entry of entries) await log.save({ hardState, entries: [entry] })
  await disk.losePower()
  const found = await open()
  assert.deepEqual([found.hardState, found.entries], [hardState, entries])
})

test('a checkpoint keeps the rows whose room in the write-ahead log is used again', { skip }, async (t) => {
  const disk = await strictDisk(t)
  const path = disk.path('manager.db')
  const writer = new DatabaseConnection(path, ['CREATE TABLE early (n)', 'CREATE TABLE late (n)'])
  const insert = (table: string) =>
    writer.commit([{ chain: undefined, ops: [{ sql: `INSERT INTO ${table} VALUES (1)`, params: [] }] }])
  insert('early')
  writer.checkpoint()
  insert('late')
  await disk.losePower()
  const reader = new DatabaseConnection(path, [])
  assert.deepEqual(reader.read({ sql: 'SELECT n FROM early JOIN late USING (n)', params: [] }), [{ n: 1 }])
  for (const connection of [reader, writer]) connection.close()
})

test('a new database keeps its name', { skip }, async (t) => {
  const disk = await strictDisk(t)
  new DatabaseConnection(disk.path('manager.db'), []).close()
  await disk.losePower('.')
  assert.ok(systemFiles.size(disk.path('manager.db')))
})

test("a witness's vote stays cast, and stays forgotten", { skip }, async (t) => {
  const disk = await strictDisk(t)
  const directory = new WitnessDirectory(systemFiles, disk.root)
  directory.create()
  for (const vote of ['first', 'second', undefined]) {
    await (vote === undefined ? directory.forgetVote() : directory.vote.replace(vote))
    await disk.losePower()
    assert.equal(await directory.vote.read(), vote)
  }
})
