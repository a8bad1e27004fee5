import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Volume } from '../../../../src/model/objects.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import {
  withUnusedReleased,
  listTasksToStop,
  createVolumeEnforcer,
} from '../../../../src/manager/orchestrator/enforcer/volume-enforcer.js'
import { LoopRunner } from '../../../../src/manager/loop/loop.js'
import { aTask, newObject } from '../../../lib/fakes/builders.js'
import { memoryStore } from '../../../lib/fakes/memory-log.js'
import { manualLoop } from '../../../lib/fakes/manual-loop.js'
import { settle, SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const running = { state: TaskState.Running, timestampMs: 0, message: 'started' }
const status = (nodeId: string, state: 'pending-publish' | 'published') => ({
  nodeId,
  state,
  publishContext: {},
})

function aVolume(fields: Partial<Volume> = {}): Volume {
  return {
    id: 'v',
    version: 1,
    createdAtMs: 0,
    updatedAtMs: 0,
    spec: { Name: 'v', Labels: {}, Driver: { Name: 'csi', Options: {} }, Availability: 'active' },
    ...fields,
  }
}

const user = (id: string, nodeId: string, state: TaskState = TaskState.Running) =>
  aTask({
    id,
    nodeId,
    status: { ...running, state },
    assignment: { volumes: [{ id: 'v', source: 'v', target: '/v' }] },
  })

test('tasks leave a volume that is being drained, unless they have ended', () => {
  const tasks = [
    user('a', 'n'),
    user('b', 'n', TaskState.Failed),
    { ...user('c', 'n'), desiredState: TaskState.Shutdown },
  ]
  assert.deepEqual(listTasksToStop(aVolume(), tasks), [])
  const drained = aVolume({ spec: { ...aVolume().spec, Availability: 'drain' } })
  assert.deepEqual(listTasksToStop(drained, tasks), ['a'])
})

test('a volume is unpublished from a node when no task uses it there', () => {
  const volume = aVolume({
    publishStatus: [status('n1', 'published'), status('n2', 'published'), status('n3', 'pending-publish')],
  })
  const tasks = [user('a', 'n1'), user('b', 'n2', TaskState.Failed)]
  assert.deepEqual(withUnusedReleased(volume, tasks), [
    status('n1', 'published'),
    { ...status('n2', 'published'), state: 'pending-node-unpublish' },
    { ...status('n3', 'pending-publish'), state: 'pending-controller-unpublish' },
  ])
  const settled = { ...volume, publishStatus: withUnusedReleased(volume, tasks) ?? [] }
  assert.equal(withUnusedReleased(settled, tasks), undefined)
})

test('the loop stops the tasks with a lasting reason, and frees the volume once they have stopped', async () => {
  const env = new SimulatedEnv()
  const { store } = memoryStore(env)
  const run = async () => {
    for (let turn = 0; turn < 10; turn++) {
      await env.advanceAsync(100)
      await settle()
    }
  }
  await store.update((tx) => {
    tx.create('volumes', newObject(aVolume({ publishStatus: [status('n', 'pending-publish')] })))
    tx.create('tasks', newObject(user('a', 'n')))
  })
  const runner = new LoopRunner(env, store, [createVolumeEnforcer])
  runner.start()
  await run()
  assert.equal(store.view.tasks.get('a')?.desiredState, TaskState.Running)
  await store.update(
    (tx) => void tx.update('volumes', 'v', { spec: { ...aVolume().spec, Availability: 'drain' } }),
  )
  await run()
  const stopped = store.view.tasks.get('a')
  assert.equal(stopped?.desiredState, TaskState.Shutdown)
  assert.equal(stopped?.status.err, 'attached to volume which is being drained')
  assert.equal(stopped?.requested?.stopReason, 'attached to volume which is being drained')
  assert.equal(store.view.volumes.get('v')?.publishStatus?.length, 1)
  await store.update(
    (tx) => void tx.update('tasks', 'a', { status: { ...running, state: TaskState.Shutdown } }),
  )
  await run()
  assert.deepEqual(store.view.volumes.get('v')?.publishStatus?.[0]?.state, 'pending-controller-unpublish')
  await runner.stop()
})

test('changes that affect no volume are ignored', async () => {
  const env = new SimulatedEnv()
  const { store } = memoryStore(env)
  const loop = manualLoop(createVolumeEnforcer, env, store)
  await store.update((tx) => tx.create('tasks', newObject(aTask({ id: 'without' }))))
  assert.equal(loop.hasWork, false)
  await store.update((tx) => tx.create('volumes', newObject(aVolume())))
  assert.equal(loop.hasWork, true)
  await loop.tick()
  assert.equal(loop.hasWork, false)
})
