// Data that vanishes while no task runs on it.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import { composed, database, World } from './data-world.js'

for (const [where, report, wasOnShare, source = '/mnt/data'] of [
  ['a share behind a volume', { localMounts: [], shareMounts: [0] }, true, 'data'],
  ['a share', { localMounts: [], shareMounts: [0] }, true],
  ['a socket', { localMounts: [] }, undefined],
  ['a disk', { localMounts: [0] }, undefined],
] as const) {
  test(`a task expects ${wasOnShare ? 'a' : 'no'} share where its predecessor has found ${where}`, async () => {
    const world = await World.create()
    world.behaviours.set('app:1', report)
    const db = await world.deploy('db', { sources: [source], Labels: composed })
    const restart = async () => {
      const { id, status } = world.running(db)[0] ?? assert.fail()
      const failed = { ...status, state: TaskState.Failed }
      await world.settled(world.write((tx) => tx.update('tasks', id, { status: failed })))
      return world.running(db).map(({ data }) => data?.expected?.[0]?.wasOnShare)
    }
    world.behaviours.set('app:1', { localMounts: [0] })
    assert.deepEqual(await restart(), [wasOnShare])
    assert.deepEqual(await restart(), [undefined], 'the data has moved to a disk')
  })
}

/** A service without replicas, whose volume was pruned some minutes ago. */
async function pruned(hasFiles: boolean) {
  const { world, db, dataNode } = await database()
  const marker = { id: 'directory', atMs: 1 }
  const putBack = () => world.disks.set(`${dataNode} data`, { isLocal: true, exists: true, hasFiles, marker })
  const problems = () => world.problems().open.map(({ text }) => text)
  putBack()
  await world.write((tx) => {
    for (const { id } of tx.localVolumes.list())
      tx.update('localVolumes', id, { marker: { ...marker, hasFiles } })
  })
  await world.scale(db, 0)
  await world.run(300_000)
  assert.deepEqual(problems(), [])
  world.disks.clear()
  await world.run(300_000)
  return { world, dataNode, putBack, problems }
}

test('the status fails while a service without replicas lacks its volume', async () => {
  const { world, dataNode, putBack, problems } = await pruned(true)
  world.muteNodes.add(dataNode)
  await world.run(20_000)
  assert.deepEqual(problems(), [
    `db has its data in volume data on ${dataNode}, which no longer has these files`,
  ])
  world.muteNodes.clear()
  putBack()
  await world.run(20_000)
  assert.deepEqual(problems(), [])
})

test('unpacked files end the problem of a service without replicas', async () => {
  const { world, dataNode, problems } = await pruned(true)
  world.disks.set(`${dataNode} data`, { isLocal: true, exists: true, hasFiles: true, isBlank: false })
  await world.run(20_000)
  assert.deepEqual(problems(), [])
})

test('a pruned volume is no problem if it was empty, or once it is forgotten', async () => {
  assert.deepEqual((await pruned(false)).problems(), [])
  const { world, problems } = await pruned(true)
  await world.command((control) => control.forgetVolume({ name: 'data', node: undefined }))
  assert.deepEqual(problems(), [])
})
