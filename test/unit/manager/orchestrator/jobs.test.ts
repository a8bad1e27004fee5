import assert from 'node:assert/strict'
import { test } from 'node:test'
import { oneOffSpec } from '../../../../src/model/services/one-off.js'
import type { RestartPolicy, ServiceMode } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { createJobLoop } from '../../../../src/manager/orchestrator/jobs/job-loop.js'
import { planJob } from '../../../../src/manager/orchestrator/jobs/plan.js'
import type { Tx } from '../../../../src/store/store.js'
import { newObject } from '../../../lib/fakes/builders.js'
import { memoryStore } from '../../../lib/fakes/memory-log.js'
import { manualLoop } from '../../../lib/fakes/manual-loop.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { Harness, ms } from '../../../sim/orchestrator/harness.js'
import { aNode, aService, aTask, inOrder } from './builders.js'

const { Complete, Failed, Running, Shutdown } = TaskState
const firstRun = { iteration: 0, lastExecutionMs: 0 }

async function started(Mode: ServiceMode, RestartPolicy: RestartPolicy = {}, endsAfterMs = 1000) {
  const h = new Harness()
  const nodes = await h.addNodes(3)
  h.behaviours.set('job:1', { endsAfterMs, endState: Complete })
  const TaskTemplate = {
    ContainerSpec: { Image: 'job:1' },
    RestartPolicy: { Delay: 100 * ms, ...RestartPolicy },
  }
  const id = await h.createService({ Name: 'job', Mode, TaskTemplate })
  await h.run(500)
  const inState = (state: TaskState) => h.tasks(id).filter((task) => task.status.state === state)
  const active = () =>
    h.tasks(id).filter((task) => task.desiredState <= Complete && task.status.state <= Running)
  return { h, id, nodes, inState, active }
}

test('a job runs at most MaxConcurrent tasks at a time, until enough have completed', async () => {
  const mode = { ReplicatedJob: { MaxConcurrent: 2, TotalCompletions: 7 } }
  const { h, id, inState, active } = await started(mode)
  assert.deepEqual(
    h
      .tasks(id)
      .map((task) => [task.slot, task.desiredState, task.jobIteration])
      .sort(inOrder),
    [
      [0, Complete, 0],
      [1, Complete, 0],
    ],
  )
  await h.watch(
    'all complete',
    () => inState(Complete).length === 7,
    () => {
      assert.ok(active().length <= 2)
    },
  )
  await h.run(60_000)
  assert.deepEqual(
    h
      .tasks(id)
      .map(({ slot }) => slot)
      .sort(inOrder),
    [0, 1, 2, 3, 4, 5, 6],
  )
  await h.stop()
})

test('a job without TotalCompletions runs MaxConcurrent tasks, or one', async () => {
  for (const [job, expected] of [
    [{}, 1],
    [{ MaxConcurrent: 3 }, 3],
  ] as const) {
    const { h, id } = await started({ ReplicatedJob: job })
    await h.run(10_000)
    assert.equal(h.tasks(id).length, expected)
    await h.stop()
  }
})

test('a task that fails is tried again in its slot, and one that completes is not', async () => {
  const { h, id, inState } = await started({ ReplicatedJob: {} }, { Condition: 'any' })
  await h.report(inState(Running)[0]?.id ?? '', Failed)
  await h.run(20_000)
  const states = h.tasks(id).map((task) => [task.slot, task.status.state, task.desiredState])
  assert.deepEqual(states.sort(inOrder), [
    [0, Complete, Complete],
    [0, Failed, Shutdown],
  ])
  await h.stop()
})

test('a slot stays failed after the last attempt', async () => {
  const mode = { ReplicatedJob: { MaxConcurrent: 2, TotalCompletions: 2 } }
  const { h, id, inState } = await started(mode, { MaxAttempts: 1 })
  h.behaviours.set('job:1', { refuses: 'failed' })
  for (const task of inState(Running)) await h.report(task.id, Failed)
  await h.run(30_000)
  const { entries } = h
  assert.equal(inState(Failed).length, 4)
  await h.run(60_000)
  assert.equal(h.entries, entries)
  assert.equal(h.tasks(id).length, 4)
  await h.stop()
})

test('a failed task is stopped in the same step as it is replaced, so that no attempt is forgotten', () => {
  const TaskTemplate = { RestartPolicy: { MaxAttempts: 1, Delay: 100 * ms } }
  const service = aService({ Mode: { ReplicatedJob: {} }, TaskTemplate }, { jobStatus: firstRun })
  const failed = aTask(service, { slot: 0, state: Failed, desiredState: Complete, jobIteration: 0 })
  const view = { service, nodes: [], nodeOf: () => aNode(), nowMs: 1000, historyLimit: 5 }
  const planFor = (task: typeof failed) =>
    planJob({ ...view, tasks: [task] }).slots.map(({ slotId, shutdown, create }) => [
      slotId,
      shutdown,
      create?.restart?.attempts,
    ])
  assert.deepEqual(planFor(failed), [[{ slot: 0 }, [failed], 1]])
  const again = { ...failed, restart: { attempts: 1, quickFailures: 1 } }
  assert.deepEqual(planFor(again), [[{ slot: 0 }, [again], undefined]])
  const over = planJob({ ...view, tasks: [{ ...again, desiredState: Shutdown }] })
  assert.deepEqual(over.slots, [{ slotId: { slot: 0 }, state: 'given up' }])
})

test('a task on a drained or lost node is moved', async () => {
  const { h, id, inState, active } = await started(
    { ReplicatedJob: { MaxConcurrent: 2 } },
    { Condition: 'on-failure' },
    20_000,
  )
  const [first, second] = active()
  await h.setAvailability(first?.nodeId ?? '', 'drain')
  h.silent.add(second?.nodeId ?? '')
  await h.setNodeState(second?.nodeId ?? '', 'down')
  await h.until('both complete', () => inState(Complete).length === 2)
  assert.equal(h.tasks(id).length, 4)
  await h.stop()
})

test('an interrupted one-off task is not repeated', async () => {
  const h = new Harness()
  await h.addNodes(2)
  const spec = { Name: 'web', TaskTemplate: { ContainerSpec: { Image: 'web' } } }
  const id = await h.createService(oneOffSpec({ id: 'web', spec }, { suffix: 'a', slot: 1, changes: {} }))
  await h.run(500)
  await h.setAvailability(h.tasks(id)[0]?.nodeId ?? '', 'drain')
  await h.run(30_000)
  assert.deepEqual(
    h.tasks(id).map(({ status }) => status.state),
    [Shutdown],
  )
  await h.stop()
})

test('every update runs the job again and stops the tasks of the last run', async () => {
  const mode = { ReplicatedJob: { MaxConcurrent: 2, TotalCompletions: 2 } }
  const { h, id, inState } = await started(mode)
  h.behaviours.set('job:1', { endsAfterMs: 50_000, endState: Complete })
  await h.report(inState(Running)[0]?.id ?? '', Complete)
  await h.updateService(id, (spec) => ({ ...spec, Labels: { again: 'yes' } }))
  await h.run(5000)
  const tasks = h.tasks(id).map((task) => [task.jobIteration, task.status.state])
  assert.deepEqual(tasks.sort(inOrder), [
    [0, Complete],
    [1, Running],
    [1, Running],
  ])
  assert.deepEqual(h.violations, [])
  await h.stop()
})

test('every node runs a global job once, also nodes that join later', async () => {
  const { h, id, nodes, inState } = await started({ GlobalJob: {} })
  await h.run(5000)
  const [added = ''] = await h.addNodes(1)
  await h.run(5000)
  assert.deepEqual(
    h
      .tasks(id)
      .map(({ nodeId }) => nodeId)
      .sort(inOrder),
    [...nodes, added],
  )
  assert.equal(inState(Complete).length, 4)
  await h.stop()
})

test('drained, paused and unready nodes are left out, until they are back', async () => {
  const { h, id, nodes, inState } = await started({ GlobalJob: {} }, {}, 30_000)
  await h.setAvailability(nodes[0] ?? '', 'drain')
  await h.run(2000)
  assert.deepEqual(
    inState(Shutdown).map(({ nodeId }) => nodeId),
    [nodes[0]],
  )
  assert.equal(h.tasks(id).length, 3)
  await h.setAvailability(nodes[0] ?? '', 'pause')
  await h.run(2000)
  assert.equal(h.tasks(id).length, 3)
  await h.setAvailability(nodes[0] ?? '', 'active')
  await h.until('all complete', () => inState(Complete).length === 3)
  await h.stop()
})

test('attempts are limited on each node', async () => {
  const { h, id, nodes, inState } = await started({ GlobalJob: {} }, { MaxAttempts: 1 }, 30_000)
  h.behaviours.set('job:1', { refuses: 'failed' })
  await h.report(inState(Running).find(({ nodeId }) => nodeId === nodes[0])?.id ?? '', Failed)
  await h.run(20_000)
  assert.equal(inState(Failed).length, 2)
  assert.equal(h.tasks(id).length, 4)
  await h.stop()
})

test('the history limit deletes old iterations', async () => {
  for (const mode of [{ ReplicatedJob: { MaxConcurrent: 2 } }, { GlobalJob: {} }]) {
    const { h, id, inState } = await started(mode)
    for (let run = 0; run < 8; run++) {
      await h.run(5000)
      await h.updateService(id, (spec) => ({ ...spec, Labels: { run: String(run) } }))
    }
    await h.run(5000)
    const slots = Object.keys(mode)[0] === 'GlobalJob' ? 3 : 2
    assert.ok(h.tasks(id).length <= slots * 5, h.describe())
    const current = inState(Complete).filter((task) => task.jobIteration === 8)
    assert.equal(current.length, slots)
    await h.stop()
  }
})

test('a removed job leaves no task behind', async () => {
  const { h, id } = await started({ ReplicatedJob: { MaxConcurrent: 2 } }, {}, 100_000)
  await h.removeService(id)
  await h.until('no tasks', () => h.tasks(id).length === 0)
  await h.stop()
})

test('a new leader continues a job', async () => {
  const mode = { ReplicatedJob: { MaxConcurrent: 2, TotalCompletions: 6 } }
  const { h, id, inState } = await started(mode)
  for (let change = 0; change < 4; change++) {
    await h.run(1500)
    await h.changeLeader()
  }
  await h.until('all complete', () => inState(Complete).length === 6)
  assert.equal(h.tasks(id).length, 6)
  await h.stop()
})

test('a job is checked again when one of its tasks ends or is removed, not for each status', async () => {
  const env = new SimulatedEnv()
  const { store } = memoryStore(env)
  const Mode = { ReplicatedJob: { MaxConcurrent: 2, TotalCompletions: 2 } }
  await store.update((tx) => {
    tx.create('services', newObject(aService({ Mode }, { jobStatus: firstRun })))
  })
  const loop = manualLoop(createJobLoop, env, store)
  const { signal } = new AbortController()
  const tasks = () => store.view.tasks.list()
  const change = async (fn: (tx: Tx) => void) => {
    await store.update(fn)
    const hadWork = loop.hasWork
    await loop.tick(signal)
    return hadWork
  }
  await loop.tick(signal)
  await loop.tick(signal)
  const [first, second] = tasks().map(({ id }) => id)
  assert.ok(first !== undefined && second !== undefined)
  const status = (state: TaskState) => ({ status: { state, timestampMs: 0, message: '' } })
  assert.equal(await change((tx) => tx.update('tasks', first, status(Running))), false)
  assert.equal(await change((tx) => tx.remove('tasks', second)), true)
  assert.equal(tasks().length, 2, 'it is replaced')
  assert.equal(await change((tx) => tx.update('tasks', first, status(Complete))), true)
  await change((tx) => tx.update('tasks', first, { desiredState: TaskState.Remove }))
  assert.equal(await change((tx) => tx.remove('tasks', first)), false, 'it was to go')
})
