import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { readMembers } from '../../../src/features/standby/manager/members.js'
import { admitRestore } from '../../../src/features/standby/manager/restores.js'
import { toUnconfirmedState } from '../../../src/manager/data/copies.js'
import { requireCluster } from '../../../src/model/cluster/cluster-of.js'
import { volumeCalls } from '../../../src/wire/calls/volume-calls.js'
import { SavedDatabase } from './saved-database.js'

/** Returns a pair in sync, whose second replica has taken over since the backup. */
async function setUp(t: TestContext) {
  const db = await SavedDatabase.start(t)
  await db.backUp()
  await db.switchTo(2)
  const listCopies = () =>
    db.view.localVolumes
      .list()
      .map(({ nodeId, users, state }) => `${nodeId} ${state?.kind ?? users.join()}`)
      .sort()
  const isHeld = () => readMembers(db.view, db.pair, () => undefined).primary.task === 'held'
  return { db, listCopies, isHeld }
}

test('the commit that gives restored files to the primary also ends the claim of the standby', async (t) => {
  const { db, listCopies } = await setUp(t)
  await db.write((tx) => tx.update('standbyPairs', 'db', { isUnconfirmed: true }))
  const before = db.pair
  const syncWhenDone: string[] = []
  db.api.store.watch(() => {
    if (db.view.volumeMoves.list().some(({ state }) => state === 'done')) syncWhenDone.push(db.pair.sync)
  })
  assert.equal((await db.restore())().state, 'done')
  assert.equal(syncWhenDone[0], 'off')
  const { epoch, primarySlot, historyMs = 0, isUnconfirmed } = db.pair
  assert.deepEqual([epoch, primarySlot, isUnconfirmed], [before.epoch + 1, 2, undefined])
  assert.ok(historyMs > before.createdAtMs)
  assert.deepEqual(listCopies(), ['node1 db.1', 'node2 db.2'])

  await db.restore()
  assert.ok((db.pair.historyMs ?? 0) > historyMs)
})

test('a restore under another name leaves the pair alone', async (t) => {
  const { db } = await setUp(t)
  const before = db.pair
  assert.equal((await db.restore({ as: 'other' }))().state, 'done')
  assert.equal(db.pair, before)
})

test('no switch happens while the files are replaced, and a cancelled restore leaves the pair in sync', async (t) => {
  const { db, isHeld } = await setUp(t)
  const { epoch } = db.pair
  db.stalled.add(volumeCalls.install.name)
  const move = await db.restore()
  assert.deepEqual([move().state, isHeld()], ['installing', true])

  await db.api.control.cancelVolumeMove({ ref: move().id })
  await db.pass()
  assert.deepEqual([move().state, isHeld()], ['cancelled', false])
  assert.deepEqual([db.pair.epoch, db.pair.sync, db.pair.historyMs], [epoch, 'on', undefined])
})

test("the standby may take over once a restore on the primary's lost server is cancelled", async (t) => {
  const { db, isHeld } = await setUp(t)
  db.stalled.add(volumeCalls.install.name)
  const move = await db.restore()
  await db.loseNode('node2')
  await db.pass()
  assert.equal(isHeld(), true)
  await db.api.control.cancelVolumeMove({ ref: move().id })
  await db.pass()
  assert.equal(isHeld(), false)
})

test('a failover during the download fails the restore, which has replaced nothing', async (t) => {
  const { db, isHeld } = await setUp(t)
  db.stalled.add('fetch')
  const move = await db.restore()
  assert.deepEqual([move().state, isHeld()], ['copying', false])
  const fetching = move()
  await db.switchTo(1)
  assert.equal(move().state, 'failed')
  assert.match(move().error ?? '', /^db\.2 is now the standby.*restore db again$/)
  assert.equal(db.pair.historyMs, undefined)
  // The last commit of a restore makes the same check.
  await assert.rejects(
    db.write((tx) => admitRestore(tx, fetching)),
    /is now the standby/,
  )

  db.stalled.clear()
  assert.equal((await db.restore())().restore?.replica, 'db.1')
})

test("if the primary's server is lost, a restore takes the standby's, but only with consent", async (t) => {
  const { db, listCopies } = await setUp(t)
  await db.loseNode('node2')
  await assert.rejects(db.restore(), /the standby on node1 may have newer rows/)
  const move = await db.restore({ replace: true })
  assert.equal(move().state, 'done')
  assert.match(move().warnings.join(), /may still run and write on node2/)
  assert.deepEqual(listCopies(), ['node1 db.2', 'node2 old'])
  assert.deepEqual([db.pair.primarySlot, db.pair.sync], [2, 'off'])
})

test('it prefers a third server', async (t) => {
  const { db, listCopies } = await setUp(t)
  await db.write((tx) => db.addNode(tx, 'node3'))
  await db.loseNode('node2')
  await db.restore({ replace: true })
  assert.deepEqual(listCopies(), ['node1 db.1', 'node2 old', 'node3 db.2'])
})

test('a rebuild restores only the primary, and frees the standby from its lost volume', async (t) => {
  const { db, listCopies } = await setUp(t)
  await db.write((tx) => {
    for (const { id, nodeId } of tx.localVolumes.list()) {
      tx.update('localVolumes', id, { state: toUnconfirmedState() })
      tx.remove('nodes', nodeId)
    }
    db.addNode(tx, 'node3')
  })
  assert.deepEqual(
    (await db.listRows()).map(({ name, lost, saved }) => [name, lost, saved]),
    [['db.2', ['data'], ['data']]],
  )
  await db.restore({ replica: 'db.2' })
  assert.deepEqual(listCopies(), ['node1 old', 'node2 old', 'node3 db.2'])
})

test("a rebuild needs no consent on an empty host that has the identity of the standby's node", async (t) => {
  const { db, listCopies } = await setUp(t)
  await db.write((tx) => {
    for (const { id } of tx.localVolumes.list())
      tx.update('localVolumes', id, { state: toUnconfirmedState(), marker: undefined })
    tx.remove('nodes', 'node2')
  })
  await db.restore({ replica: 'db.2' })
  assert.deepEqual(listCopies(), ['node1 db.2', 'node2 old'])
})

test('a restore waits for the cluster version whose leaders know it', async (t) => {
  const { db } = await setUp(t)
  await db.write((tx) => tx.update('clusters', requireCluster(tx).id, { clusterVersion: 3 }))
  await assert.rejects(db.restore(), /needs cluster version 4/)
})
