import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { backupCalls } from '../../../src/features/backups/calls.js'
import { findBackupSet } from '../../../src/features/backups/manager/find-set.js'
import { findBackupProblems } from '../../../src/features/backups/manager/problems.js'
import type { ProblemFacts } from '../../../src/manager/problems/problem.js'
import { findBackupState } from '../../../src/model/backups/backup-names.js'
import { formatSecond } from '../../../src/model/volumes/data-check.js'
import type { Tx } from '../../../src/store/store.js'
import { aTask, newObject } from '../../lib/fakes/builders.js'
import { backUpLabels, dataMount, pairLabels, SavedDatabase } from './saved-database.js'

/** Makes a backup on each of three days, with a switch before the second and the third. */
async function setUp(t: TestContext) {
  const db = await SavedDatabase.start(t)
  const monday = await db.backUp()
  await db.switchTo(2)
  const tuesday = await db.backUp()
  await db.switchTo(1)
  const wednesday = await db.backUp()
  return { db, monday, tuesday, wednesday, ids: [monday.id, tuesday.id, wednesday.id] }
}

/** Writes a job and a snapshot as Skep 0.2.0 leaves them. */
function addOldBackup(db: SavedDatabase, tx: Tx, replica: string, id: string, atMs: number): void {
  db.snapshots.push({ id, timeMs: atMs, tags: [`replica=${replica}`], paths: ['/volumes/data'], nodeId: '' })
  if (tx.backups.get(replica) !== undefined) tx.remove('backups', replica)
  const job = { repository: 'stacks/shop', volumes: ['data'], scheduledAfterMs: tx.nowMs }
  const recentRuns = [{ result: 'succeeded', startedAtMs: atMs }] as const
  tx.create('backups', { ...job, id: replica, last: { atMs, bytes: 1 }, recentRuns })
}

function runSlot(db: SavedDatabase, tx: Tx, slot: number): void {
  const [{ id: serviceId } = assert.fail()] = db.view.services.list()
  const serviceAnnotations = { name: 'db', labels: {} }
  tx.create('tasks', newObject(aTask({ id: `task${slot}`, serviceId, slot, serviceAnnotations })))
}

test('the backups of both replicas are one list, under either name, with one row and one series', async (t) => {
  const { db, ids } = await setUp(t)
  assert.deepEqual(
    db.snapshots.map(({ nodeId }) => nodeId),
    ['node1', 'node2', 'node1'],
  )
  for (const replica of ['', 'db.1', 'db.2']) assert.deepEqual(await db.listSnapshotIds(replica), ids)
  // restic applies its retention to each set of tags.
  assert.equal(new Set(db.snapshots.map(({ tags }) => tags.join())).size, 1)

  const [{ lastSuccessAt } = assert.fail()] = await db.listRows()
  await db.switchTo(2)
  const rows = await db.listRows()
  assert.deepEqual(
    rows.map((row) => [row.name, row.lastSuccessAt, row.runs?.length, row.saved, row.unsaved, row.problem]),
    [['db.2', lastSuccessAt, 3, ['data'], undefined, '']],
  )
  assert.equal(findBackupState(rows, 'db.1'), rows[0])
  assert.equal(db.snapshots.length, 3, 'a switch is no reason for a backup')
})

test('the backups of other files than those that the pair has saved begin a new series', async (t) => {
  const { db, monday } = await setUp(t)
  await db.write((tx) => db.place(tx, 'db.1', 'node1', 'data', 'an empty start'))
  await db.switchTo(2)
  await db.switchTo(1)
  assert.notDeepEqual((await db.backUp()).tags, monday.tags)
})

test('a copy and a drill get the backup of the day, whichever replica has made it', async (t) => {
  const { db, monday, tuesday, wednesday } = await setUp(t)
  await db.switchTo(2)
  const manager = { env: db.env, view: db.view, nodeId: 'node1', getCallee: db.getCallee }
  for (const { id, timeMs } of [monday, tuesday, wednesday]) {
    const { members, unsaved } = await findBackupSet(manager, 'shop', timeMs)
    assert.deepEqual([members.map(({ snapshot }) => snapshot.id), unsaved], [[id], []])
  }
})

test('a backup that a switch interrupts runs on the new primary, once that is promoted', async (t) => {
  const db = await SavedDatabase.start(t)
  db.stalled.add(backupCalls.savePaused.name)
  await db.api.control.startBackup({ name: 'db', check: false })
  await db.pass()
  await db.switchTo(2, true)
  db.stalled.clear()
  await db.pass()
  assert.equal(db.snapshots.length, 0)
  await db.write((tx) => tx.update('standbyPairs', 'db', { isPromoting: undefined }))
  await db.pass()
  assert.deepEqual(
    db.snapshots.map(({ nodeId }) => nodeId),
    ['node2'],
  )
})

test('a switch does not hide that the last backup has failed', async (t) => {
  const { db } = await setUp(t)
  await db.write((tx) =>
    tx.update('backups', 'db.1', { failure: { error: 'no room', count: 1 }, dueSinceMs: 0 }),
  )
  await db.switchTo(2)
  const facts = { view: db.view, nowMs: 0 } as ProblemFacts
  assert.match(findBackupProblems(facts)[0]?.text ?? '', /^no success since .* db\.2 failed: no room$/)
})

test('the two jobs of Skep 0.2.0 become one, with the newest success', async (t) => {
  const db = await SavedDatabase.start(t)
  await db.write((tx) => {
    addOldBackup(db, tx, 'db.1', 'aaaaaaaa', 1000)
    addOldBackup(db, tx, 'db.2', 'bbbbbbbb', 2000)
  })
  await db.pass()
  assert.deepEqual(await db.listSnapshotIds(), ['aaaaaaaa', 'bbbbbbbb'])
  assert.deepEqual(
    (await db.listRows()).map(({ name, lastSuccessAt = '', runs }) => [
      name,
      Date.parse(lastSuccessAt),
      runs?.length,
    ]),
    [['db.1', 2000, 2]],
  )
  const move = await db.restore()
  assert.deepEqual([move().restore?.replica, move().restore?.snapshot.id], ['db.1', 'bbbbbbbb'])
})

test('after a switch and the removal of the label, a restore goes to the replica that runs', async (t) => {
  const { db, tuesday, ids } = await setUp(t)
  await db.switchTo(2)
  await db.deploy(backUpLabels)
  await db.pass()
  assert.deepEqual(await db.listSnapshotIds(), ids)
  for (const replica of ['', 'db.1']) {
    const { state, to, restore } = (await db.restore({ replica, at: formatSecond(tuesday.timeMs) }))()
    assert.deepEqual(
      [state, to.nodeId, restore?.replica, restore?.snapshot.id],
      ['done', 'node2', 'db.2', tuesday.id],
    )
  }

  await db.deploy(pairLabels)
  await db.pass()
  assert.equal(db.pair.primarySlot, 2)
  assert.deepEqual(await db.listSnapshotIds(), ids)
})

test('so it does if Skep 0.2.0 has removed the label', async (t) => {
  const db = await SavedDatabase.start(t)
  await db.switchTo(2)
  await db.deploy(backUpLabels)
  await db.write((tx) => {
    tx.remove('backups', 'db.2')
    addOldBackup(db, tx, 'db.1', 'aaaaaaaa', 1000)
  })
  const { to, restore } = (await db.restore())()
  assert.deepEqual([to.nodeId, restore?.replica], ['node2', 'db.2'])
})

for (const [when, Labels] of Object.entries({ with: pairLabels, without: backUpLabels }))
  test(`the history outlasts the removal of the service ${when} the label`, async (t) => {
    const db = await SavedDatabase.start(t)
    await db.write((tx) => addOldBackup(db, tx, 'db.1', 'aaaaaaaa', 1000))
    await db.switchTo(2)
    await db.write((tx) => addOldBackup(db, tx, 'db.2', 'bbbbbbbb', 2000))
    await db.pass()
    await db.deploy(Labels)
    await db.api.control.removeService({ id: 'db' })
    await db.pass()
    assert.deepEqual(await db.listSnapshotIds(), ['aaaaaaaa', 'bbbbbbbb'])
    assert.equal((await db.restore())().to.nodeId, 'node2')
  })

test('replicas that have never been a pair keep their own backups', async (t) => {
  const db = await SavedDatabase.start(t, backUpLabels)
  await db.deploy({ ...backUpLabels, 'skep.volume-copies': 'per-node' }, [dataMount], 2)
  await db.write((tx) => {
    db.place(tx, 'db.2', 'node2')
    addOldBackup(db, tx, 'db.1', 'aaaaaaaa', 1000)
    addOldBackup(db, tx, 'db.2', 'bbbbbbbb', 2000)
  })
  await db.pass()
  assert.deepEqual(await db.listSnapshotIds('db.1'), ['aaaaaaaa'])
  assert.deepEqual(await db.listSnapshotIds('db.2'), ['bbbbbbbb'])
})

test('a replica that no longer runs is restored only by its name, and with a warning', async (t) => {
  const db = await SavedDatabase.start(t, backUpLabels)
  await db.backUp()
  await db.write((tx) => {
    db.place(tx, 'db.2', 'node2')
    runSlot(db, tx, 2)
  })
  await assert.rejects(db.restore(), /only db\.1 has backups of data, but its service now runs without it/)
  assert.match((await db.restore({ replica: 'db.1' }))().warnings.join(), /db\.1 does not run/)
})
