import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { findUnsavedWarnings } from '../../../src/features/backups/manager/problems.js'
import type { NodeVolumeList } from '../../../src/routes/schema/local-volumes.js'
import { backUpLabels, dataMount, SavedDatabase } from './saved-database.js'

async function setUp(t: TestContext) {
  const db = await SavedDatabase.start(t, backUpLabels)
  const listUnsaved = async () => (await db.listRows()).flatMap(({ unsaved = [] }) => unsaved)
  await db.backUp()
  assert.deepEqual(await listUnsaved(), [])
  return { db, listUnsaved }
}

test('a new volume counts as unsaved until a backup has it', async (t) => {
  const { db, listUnsaved } = await setUp(t)
  await db.deploy(backUpLabels, [dataMount, { Type: 'volume', Source: 'files', Target: '/files' }])
  await db.write((tx) => db.place(tx, 'db.1', 'node1', 'files'))
  assert.deepEqual(await listUnsaved(), ['files'])
  assert.match(
    findUnsavedWarnings(db.view)[0]?.text ?? '',
    /^db\.1 has no backup of volume files yet: .*skep backup now db/,
  )

  await db.backUp()
  assert.deepEqual(await listUnsaved(), [])
  assert.deepEqual(findUnsavedWarnings(db.view), [])
})

test('so does a volume that was deleted and created again, but not one that was restored', async (t) => {
  const { db, listUnsaved } = await setUp(t)
  // Users read this time before they delete a volume.
  const showsBackup = async () => {
    const { volumes } = (await db.api.app.inject('/skep/v1/volumes')).json<NodeVolumeList>()
    return volumes.map(({ lastBackupAt }) => lastBackupAt !== undefined)
  }
  assert.deepEqual(await showsBackup(), [true])
  await db.write((tx) => db.place(tx, 'db.1', 'node1', 'data', 'a new directory'))
  assert.deepEqual(await listUnsaved(), ['data'])
  assert.deepEqual(await showsBackup(), [false])

  await db.restore()
  await db.write((tx) => db.place(tx, 'db.1', 'node1', 'data', 'the restored directory'))
  assert.deepEqual(await listUnsaved(), [])
})
