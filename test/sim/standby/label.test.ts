// Whatever happens to the label, clients see the rows of the last primary.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ensureCopy } from '../../../src/manager/data/copies.js'
import { databaseSpec, hostPath, label, PairWorld, volume } from './pair-world.js'

const replicas = (Replicas: number) => ({ Mode: { Replicated: { Replicas } } })
const failing = {
  ...databaseSpec(label, { Image: 'postgres:18.9' }),
  UpdateConfig: { FailureAction: 'rollback' },
}

for (const mount of [volume, hostPath]) {
  test(`after a switch, the label comes and goes, and is rolled back (${mount.Type})`, async () => {
    const pairs = await PairWorld.afterSwitch(mount)
    const steps = [
      () => pairs.update({ Labels: {} }),
      () => pairs.update({ Labels: label }),
      () => pairs.update({}, 'previous'),
      () => pairs.command((control) => control.rollbackService({ id: 'db', revision: 1 })),
      () => pairs.update({ Labels: {} }),
      () => pairs.update(replicas(0)).then(() => pairs.update(replicas(1))),
      () => pairs.update({ Labels: label }),
    ]
    for (const step of steps) {
      await step()
      pairs.assertServes()
    }
  })

  test(`a removed database returns on the primary's files, under any name (${mount.Type})`, async () => {
    for (const Name of ['db', 'renamed']) {
      const pairs = await PairWorld.afterSwitch(mount)
      const primary = pairs.nodeOf(2)
      await pairs.world.loadNode(primary)
      await pairs.remove()
      const id = await pairs.add({ ...databaseSpec({}, { Mounts: [mount] }), Name })
      assert.equal(pairs.where(id), primary, Name)
    }
  })
}

test('the replica that has served becomes the primary, although the other one has a database too', async () => {
  const pairs = await PairWorld.afterSwitch()
  const standby = pairs.nodeOf(1)
  await pairs.update({ Labels: {} })
  // A restore of the replica that no longer runs leaves this.
  await pairs.world.write((tx) => {
    const { id } = ensureCopy(tx, { type: 'volume', source: 'data' }, standby)
    tx.update('localVolumes', id, { users: ['db.1'], state: undefined })
  })
  await pairs.update({ Labels: label })
  pairs.assertServes()
  // Skep 0.2.0 has stored such a pair without a primary.
  await pairs.world.write((tx) => tx.update('standbyPairs', 'db', { generation: 0, primarySlot: 1 }))
  await pairs.update({}, 'previous')
  pairs.assertServes()
})

for (const refuses of ['rejected', 'failed'] as const)
  test(`an automatic rollback of the label keeps the database running (${refuses})`, async () => {
    const pairs = await PairWorld.afterSwitch()
    await pairs.update({ Labels: {} })
    const [task] = pairs.world.running(pairs.service().id)
    pairs.world.behaviours.set('postgres:18.9', { refuses })
    await pairs.update(failing)
    await pairs.world.run(120_000)
    assert.deepEqual(pairs.service().spec.Labels, {})
    pairs.assertServes()
    assert.equal(pairs.world.running(pairs.service().id)[0]?.id, task?.id)
  })

for (const FailureAction of ['rollback', 'pause'])
  test(`a removal of the label that fails can be rolled back (${FailureAction})`, async () => {
    const pairs = await PairWorld.afterSwitch()
    pairs.world.behaviours.set('postgres:18.9', { refuses: 'rejected' })
    await pairs.update({ ...failing, Labels: {}, UpdateConfig: { FailureAction } })
    if (FailureAction === 'pause') await pairs.update({}, 'previous')
    await pairs.world.run(120_000)
    assert.deepEqual(pairs.service().spec.Labels, label)
    pairs.assertServes()
    assert.equal(pairs.world.running(pairs.service().id).length, 2)
  })

test('the label can be removed during a promotion, which the leader then completes', async () => {
  const pairs = await PairWorld.afterSwitch()
  await pairs.switchTo(1, { isPromoting: true })
  pairs.canPromote = false
  await pairs.update({ Labels: {} })
  pairs.assertServes()
  assert.match(pairs.problems()[0]?.text ?? '', /^db may be read-only/)
  pairs.canPromote = true
  await pairs.world.run(20_000)
  assert.deepEqual(pairs.promoted, [pairs.nodeOf(1)])
  assert.deepEqual(pairs.problems(), [])
  assert.equal(pairs.world.store.view.standbyPairs.size, 0)
})

test('a database that was removed during a promotion returns without the label, and is promoted', async () => {
  const pairs = await PairWorld.afterSwitch()
  const primary = pairs.nodeOf(2)
  await pairs.switchTo(2, { isPromoting: true })
  await pairs.remove()
  await pairs.add(databaseSpec())
  pairs.assertServes()
  assert.deepEqual(pairs.promoted, [primary])
})

test("without the label, the standby's files replace those of a primary that a user has given up", async () => {
  const pairs = await PairWorld.afterSwitch()
  const [standby, primary] = [pairs.nodeOf(1), pairs.nodeOf(2)]
  await pairs.update(replicas(0))
  await pairs.command((control) => control.forgetVolume({ name: 'data', node: primary }))
  pairs.expectRowsOn(standby)
  await pairs.update({ Labels: {}, ...replicas(1) })
  pairs.assertServes()
  assert.deepEqual(pairs.promoted, [standby])
})

test("the label can be removed while the standby's node is down", async () => {
  const pairs = await PairWorld.afterSwitch()
  await pairs.world.settled(pairs.world.setNodeState(pairs.nodeOf(1), 'down'))
  await pairs.update({ Labels: {} })
  pairs.assertServes()
  assert.equal(pairs.service().updateStatus?.state, 'completed')
})

test('before the first primary is chosen, the replica with files outlasts the label', async () => {
  const pairs = await PairWorld.create()
  await pairs.add(databaseSpec(label))
  await pairs.world.write((tx) => {
    for (const { id, users } of tx.localVolumes.list())
      tx.update('localVolumes', id, { marker: { atMs: 1, hasFiles: users.includes('db.2') } })
  })
  pairs.expectRowsOn(pairs.nodeOf(2))
  await pairs.update({ Labels: {} })
  pairs.assertServes()
})

test('a removed database does not limit a new service with its name and other volumes', async () => {
  const pairs = await PairWorld.afterSwitch()
  await pairs.remove()
  await assert.rejects(pairs.add({ ...databaseSpec(), ...replicas(3) }), /must have one replica/)
  await pairs.add({ ...databaseSpec({}, { Mounts: [] }), ...replicas(3) })
})
