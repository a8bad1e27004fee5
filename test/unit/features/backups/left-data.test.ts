import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { listReplicaData } from '../../../../src/features/backups/manager/plans.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { openStack, service } from '../../manager/deployments/stack.js'

const db = (tag: string, Source: string) =>
  service(`db:${tag}`, {
    TaskTemplate: { ContainerSpec: { Mounts: [{ Type: 'volume', Source, Target: '/data' }] } },
  })

/** A release that renames the volume `old` has failed before its start. */
async function afterFailedRename(t: TestContext) {
  const shop = await openStack(t, { 'db:1': { localMounts: [0] }, 'db:typo': { refuses: 'rejected' } })
  const { view } = shop.h.store
  await shop.deploy([db('1', 'old')])
  assert.equal(await shop.deploy([db('typo', 'new')], [], ['db:/data']), 'failed paused db')
  return {
    ...shop,
    kinds: () => shop.problems().map(({ kind }) => kind),
    used: () => view.localVolumes.by('replica', 'db.1').map(({ source }) => source),
    saved: () => listReplicaData(view).flatMap(({ copies }) => copies.map(({ source }) => source)),
  }
}

test('the good release keeps its data and its backups until the release that leaves them has worked', async (t) => {
  const { h, named, deploy, running, used, saved, kinds } = await afterFailedRename(t)
  assert.deepEqual([used(), saved()], [['old'], ['old']])
  for (const { id } of h.running(named('db').id)) await h.report(id, TaskState.Failed)
  await h.run(20_000)
  assert.deepEqual([running(), used(), kinds()], [['db:1'], ['old'], ['deployment']])
  assert.equal(await deploy([db('1', 'new')]), 'done')
  assert.deepEqual([used(), saved(), kinds()], [['new'], ['new'], []])
})

test('after a rollback, the data is protected again', async (t) => {
  const { h, followRemedy, deploy, update, kinds } = await afterFailedRename(t)
  assert.equal(await followRemedy(), 'done')
  await h.run(1000)
  await assert.rejects(deploy([db('1', 'new')]), /--leave-data db:\/data/)
  await update(db('1', 'new'))
  await h.run(20_000)
  assert.deepEqual(kinds(), ['data-left-behind'])
})
