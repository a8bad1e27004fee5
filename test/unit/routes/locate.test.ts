import assert from 'node:assert/strict'
import { test } from 'node:test'
import { taskName } from '../../../src/model/objects.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import { findTaskContainer } from '../../../src/routes/task-container.js'
import { aTask, newObject } from '../../lib/fakes/builders.js'
import { instantStore } from '../../lib/fakes/instant-store.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'

const container = (containerId: string) => ({ containerId, pid: 1, exitCode: 0 })
const status = (containerId: string) => ({
  state: TaskState.Running,
  timestampMs: 0,
  message: '',
  container: container(containerId),
})

test('task containers are found by name or by a long ID prefix', async () => {
  const store = instantStore(new SimulatedEnv(1))
  const ids = ['a'.repeat(64), `${'a'.repeat(12)}${'b'.repeat(52)}`, 'c'.repeat(64)]
  await store.update((tx) => {
    for (const [index, id] of ids.entries())
      tx.create('tasks', newObject(aTask({ id: `t${index}`, nodeId: 'n2', status: status(id) })))
    tx.create('tasks', newObject(aTask({ id: 'waits' })))
  })
  const { view } = store
  const task = view.tasks.get('t2')
  assert.ok(task !== undefined)
  const found = { nodeId: 'n2', task, containerId: 'c'.repeat(64) }
  assert.deepEqual(findTaskContainer(view, taskName(task)), found)
  assert.deepEqual(findTaskContainer(view, `/${taskName(task)}`), found)
  assert.deepEqual(findTaskContainer(view, 'c'.repeat(64)), found)
  assert.deepEqual(findTaskContainer(view, 'c'.repeat(12)), found)
  // In order: too short, ambiguous, not an ID, no container yet, and wrong names that contain a task's ID.
  for (const reference of ['c'.repeat(11), 'a'.repeat(12), 'web', 'waits', 't2', 'x.1.t2', '']) {
    assert.equal(findTaskContainer(view, reference), undefined, reference)
  }
})
