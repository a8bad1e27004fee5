import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RestartPolicy } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { confined } from '../../../../src/model/access/access.js'
import { isRemovable, planHistory } from '../../../../src/manager/orchestrator/reaper/plan.js'
import { Harness, ms, replicated } from '../../../sim/orchestrator/harness.js'
import { aService, aTask } from './builders.js'

const { Failed, Running, Shutdown, Remove, Pending, Assigned, Orphaned, Complete, Ready, Rejected } =
  TaskState

const service = aService()
/** Builds a live task and `count` tasks that ended before it, oldest first. */
function history(count: number, policy: RestartPolicy = {}) {
  const owner = aService({ TaskTemplate: { RestartPolicy: policy } })
  const old = Array.from({ length: count }, (_, n) =>
    aTask(owner, { state: Failed, desiredState: Shutdown, atMs: n, createdAtMs: n }),
  )
  return { owner, old, tasks: [aTask(owner, { createdAtMs: count }), ...old.toReversed()] }
}

function removed(count: number, limit: number, policy: RestartPolicy = {}): number {
  const { owner, old, tasks } = history(count, policy)
  const { removeTaskIds } = planHistory(owner, tasks, limit)
  // The oldest tasks are always deleted first.
  assert.deepEqual(
    removeTaskIds,
    old.slice(0, removeTaskIds.length).map(({ id }) => id),
  )
  return removeTaskIds.length
}

test('tasks to be removed are deleted once they have ended, or if they can never begin', () => {
  const removable = (state: TaskState, desiredState: TaskState = Remove) =>
    isRemovable(aTask(service, { state, desiredState }))
  assert.deepEqual(
    [Pending, Assigned, Running, Complete, Failed].map((state) => removable(state)),
    [true, false, false, true, true],
  )
  assert.equal(removable(Failed, Shutdown), false)
})

test('attachments are deleted with their node', () => {
  const { serviceId: _, ...attachment } = aTask(service, { state: Orphaned })
  assert.equal(isRemovable(attachment), true)
  assert.equal(isRemovable(aTask(service, { state: Orphaned })), false)
})

test('the history limit counts the live task', () => {
  assert.equal(removed(4, 5), 0)
  assert.equal(removed(6, 5), 2)
  assert.equal(removed(3, 1), 3)
  assert.equal(removed(3, 0), 3)
})

test('a negative history limit keeps everything', () => {
  assert.equal(removed(50, -1), 0)
})

test('the history limit is max attempts + 1 if attempts are limited', () => {
  assert.equal(removed(9, 5, { MaxAttempts: 2 }), 7)
  assert.equal(removed(9, 5, { MaxAttempts: 8 }), 1)
})

test('tasks that run or stop are kept until they have ended', () => {
  const stopping = aTask(service, { state: Running, desiredState: Shutdown })
  const plan = planHistory(service, [aTask(service), stopping], 1)
  assert.deepEqual(plan, { removeTaskIds: [], waits: true })
})

test("a deployer's restart attempts do not raise the history limit", () => {
  const { spec, ...rest } = aService({ TaskTemplate: { RestartPolicy: { MaxAttempts: 1000 } } })
  const tasks = Array.from({ length: 8 }, () => aTask(service, { state: Failed, desiredState: Shutdown }))
  assert.equal(planHistory({ ...rest, spec }, tasks, 5).removeTaskIds.length, 0)
  assert.equal(planHistory({ ...rest, spec: confined(spec) }, tasks, 5).removeTaskIds.length, 3)
})

test('a task that ended before its delayed start is kept until it is replaced', () => {
  const ended = aTask(service, { state: Rejected, desiredState: Ready })
  assert.deepEqual(planHistory(service, [aTask(service), ended], 1).removeTaskIds, [])
})

test('a task that was stopped before it had a node is deleted like others', () => {
  const never = aTask(service, { state: Pending, desiredState: Shutdown })
  assert.deepEqual(planHistory(service, [aTask(service), never], 1).removeTaskIds, [never.id])
})

test('the last task of a slot is kept if it must not be restarted', () => {
  const [first, last] = [1, 2].map((createdAtMs) =>
    aTask(service, { state: Complete, desiredState: Shutdown, createdAtMs, atMs: createdAtMs }),
  )
  assert.ok(first !== undefined && last !== undefined)
  assert.deepEqual(planHistory(service, [first, last], 0).removeTaskIds, [first.id])
})

/** Starts a cluster in which one task keeps crashing. */
async function crashing(limit: number | undefined) {
  const h = new Harness()
  await h.cluster(limit)
  await h.addNodes(1)
  h.behaviours.set('app:1', { endsAfterMs: 100 })
  const TaskTemplate = { ContainerSpec: { Image: 'app:1' }, RestartPolicy: { Delay: 100 * ms } }
  const id = await h.createService(replicated('crash', 2, { TaskTemplate }))
  await h.run(5000)
  h.behaviours.clear()
  await h.until('stable', () => h.running(id).length === 2)
  await h.run(1000)
  return { h, id }
}

test('five tasks are kept per slot, including the live one', async () => {
  const { h, id } = await crashing(undefined)
  assert.equal(h.tasks(id).length, 10)
  await h.stop()
})

test('the first task of a crash loop is one of the five, and the latest failure has the last place', async () => {
  for (const [limit, firstTasks] of [
    [5, 2],
    [2, 0],
  ]) {
    const { h, id } = await crashing(limit)
    assert.ok(h.tasks(id).some(({ restart }) => (restart?.attempts ?? 0) > 5))
    assert.equal(h.tasks(id).filter(({ restart }) => restart === undefined).length, firstTasks)
    await h.stop()
  }
})

test('the cluster can set another limit', async () => {
  const { h, id } = await crashing(2)
  assert.equal(h.tasks(id).length, 4)
  await h.stop()
})

test('a lower limit applies to existing tasks, also under a new leader', async () => {
  const { h, id } = await crashing(5)
  const done = h.store.update((tx) => {
    tx.update('clusters', 'cluster', {
      spec: { Name: 'default', Orchestration: { TaskHistoryRetentionLimit: 3 } },
    })
  })
  await h.run(1000)
  await done
  assert.equal(h.tasks(id).length, 6)
  await h.changeLeader()
  await h.run(1000)
  assert.equal(h.tasks(id).length, 6)
  assert.deepEqual(h.violations, [])
  await h.stop()
})
