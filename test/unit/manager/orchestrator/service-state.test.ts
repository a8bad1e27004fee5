import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import type { Service, Task } from '../../../../src/model/objects.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { computeServiceState } from '../../../../src/manager/orchestrator/index.js'
import { emptyTables } from '../../../../src/store/schema.js'
import { Harness, ms, replicated, withImage } from '../../../sim/orchestrator/harness.js'
import { aNode, aService, aTask } from './builders.js'

/** Starts a cluster of three nodes with one service, and returns helpers that read its state. */
async function withService(spec: ServiceSpec) {
  const h = new Harness()
  await h.addNodes(3)
  h.behaviours.set('app:crashes', { endsAfterMs: 1000 })
  h.behaviours.set('app:ends', { endsAfterMs: 1000, endState: TaskState.Complete })
  const id = await h.createService(spec)
  const now = () => computeServiceState(h.store.view, h.service(id), h.store.clock.nowMs())
  const becomes = async (state: string) => {
    await h.until(state, () => now().state === state)
    return now()
  }
  return { h, id, now, becomes }
}

const restartsSoon = { RestartPolicy: { Delay: 100 * ms } }

test('a new service is pending until every replica runs', async () => {
  const { h, id, now, becomes } = await withService(replicated('web', 3))
  assert.deepEqual(now(), {
    state: 'pending',
    reason: 'tasks are about to be created',
    running: 0,
    desired: 3,
  })
  await h.until('two run', () => h.running(id).length === 2)
  assert.match(now().reason, /^web\.\d is \w+ on node00\d$/)
  assert.deepEqual(await becomes('converged'), { state: 'converged', reason: '', running: 3, desired: 3 })
  await h.stop()
})

test("a service that finds no node reports the scheduler's reason", async () => {
  const { h, id, now } = await withService(
    replicated('web', 1, { TaskTemplate: { Placement: { Constraints: ['node.id==x'] } } }),
  )
  await h.until('a task waits', () => h.live(id).some(({ status }) => status.state === TaskState.Pending))
  const explained = h.store.update((tx) => {
    for (const { id: taskId, status } of tx.tasks.by('service', id)) {
      tx.update('tasks', taskId, { status: { ...status, err: 'no suitable node' } })
    }
  })
  await h.run(10)
  await explained
  assert.deepEqual(now(), { state: 'pending', reason: 'web.1: no suitable node', running: 0, desired: 1 })
  await h.stop()
})

test('tasks on a node whose engine has stopped do not count as running', async () => {
  const { h, id, now, becomes } = await withService(replicated('web', 3))
  await becomes('converged')
  const [task] = h.running(id)
  assert.ok(task?.nodeId !== undefined)
  const status = { state: 'disconnected', evidence: 'engine-stopped', message: '', addr: '' } as const
  await h.updateNode(task.nodeId, { status })
  const reason = `web.${task.slot}: node ${task.nodeId} is disconnected`
  assert.deepEqual(now(), { state: 'pending', reason, running: 2, desired: 3 })
  await h.stop()
})

test('a service whose tasks end soon after their start is failing, also while one runs', async () => {
  const TaskTemplate = { ...restartsSoon, ContainerSpec: { Image: 'app:crashes' } }
  const { h, id, now, becomes } = await withService(replicated('web', 1, { TaskTemplate }))
  const { reason } = await becomes('failing')
  assert.match(reason, /^web\.1 failed on node00\d$/)
  await h.until('more failures', () => now().reason.endsWith('(3 failures in a row)'))
  await h.until('the next one runs', () => h.running(id).length === 1)
  assert.deepEqual([now().state, now().running], ['failing', 1])
  await h.until('many failures', () => now().reason.endsWith('(15 failures in a row)'), 600_000)
  h.behaviours.set('app:crashes', {})
  await h.until('the next one runs', () => h.running(id).length === 1)
  await h.run(55_000)
  assert.equal(now().state, 'failing')
  await h.run(10_000)
  assert.equal(now().state, 'converged')
  await h.stop()
})

test('a service that crashes every 3 s is failing from its first crash on', async () => {
  const { h, now, becomes } = await withService(replicated('web', 1))
  h.behaviours.set('app:1', { endsAfterMs: 3000 })
  await becomes('failing')
  for (let look = 0; look < 40; look++) {
    await h.run(500)
    assert.equal(now().state, 'failing')
  }
  await h.stop()
})

test('a service has converged when a killed task is replaced, and soon after a second kill', async () => {
  const { h, id, now, becomes } = await withService(replicated('web', 2))
  await becomes('converged')
  const kill = async () => {
    await h.report(h.running(id).find(({ slot }) => slot === 1)?.id ?? '', TaskState.Failed)
    assert.equal((await becomes('failing')).running, 1)
    await h.until('its replacement', () => h.running(id).length === 2)
  }
  await h.run(20_000)
  await kill()
  assert.deepEqual(now(), { state: 'converged', reason: '', running: 2, desired: 2 })
  await h.run(5000)
  await kill()
  assert.deepEqual([now().state, now().running], ['failing', 2])
  await h.run(15_000)
  assert.equal(now().state, 'converged')
  await h.stop()
})

for (const [what, endsAfterMs, delayMs, Labels, endState, expected] of [
  ['a worker that exits with 0 every 30 s', 30_000, 5000, {}, TaskState.Complete, 'converged'],
  ['a worker that exits with 0 at once', 100, 5000, {}, TaskState.Complete, 'converged'],
  ['a script that runs once an hour', 2000, 3600_000, {}, TaskState.Complete, 'converged'],
  ['a script that fails once an hour', 2000, 3600_000, {}, TaskState.Failed, 'failing'],
  [
    'a site that exits with 0 every 30 s',
    30_000,
    5000,
    { 'skep.http': 'a.org:80' },
    TaskState.Complete,
    'failing',
  ],
] as const) {
  test(`${what} is ${expected}`, async () => {
    const TaskTemplate = { RestartPolicy: { Delay: delayMs * ms }, ContainerSpec: { Image: 'app:batch' } }
    const { h, now } = await withService(replicated('worker', 1, { TaskTemplate, Labels }))
    h.behaviours.set('app:batch', { endsAfterMs, endState })
    await h.run(120_000)
    for (let look = 0; look < 20; look++) {
      await h.run(2000)
      assert.equal(now().state, expected)
    }
    await h.stop()
  })
}

test('a program that exits with 0 before it passes its health check is failing', async () => {
  const ContainerSpec = { Image: 'db:ends', Healthcheck: { Test: ['CMD', 'true'] } }
  const { h, id, now } = await withService(replicated('db', 0, { TaskTemplate: { ContainerSpec } }))
  h.behaviours.set('db:ends', { startMs: 60_000 })
  await h.updateService(id, () => replicated('db', 1, { TaskTemplate: { ContainerSpec } }))
  await h.run(2000)
  await h.report(h.live(id)[0]?.id ?? '', TaskState.Complete)
  await h.run(1000)
  assert.equal(now().state, 'failing')
  await h.stop()
})

test('a site that keeps exiting with 0 is failing, and keeps its restart delay', async () => {
  const Labels = { 'skep.http': 'a.example:80' }
  const TaskTemplate = { ...restartsSoon, ContainerSpec: { Image: 'app:ends' } }
  const { h, id, now } = await withService(replicated('once', 1, { TaskTemplate, Labels }))
  await h.until('two exits', () => now().reason.includes('in a row'))
  assert.match(
    now().reason,
    /^once\.1 exited with code 0 on node\d+ \(2 early exits in a row\): make it a job if it is meant to end$/,
  )
  for (let step = 0; step < 600; step++) {
    await h.run(200)
    assert.equal(now().state, 'failing')
  }
  assert.ok((h.live(id)[0]?.restart?.attempts ?? 0) > 20)
  await h.stop()
})

test('a site that is not restarted has exited if its tasks ended with 0, and otherwise failing', async () => {
  const RestartPolicy = { Condition: 'none' }
  const Labels = { 'skep.http': 'a.example:80' }
  const withTask = (Image: string) =>
    withService(replicated('once', 2, { Labels, TaskTemplate: { RestartPolicy, ContainerSpec: { Image } } }))
  const good = await withTask('app:ends')
  await good.becomes('exited')
  await good.h.run(60_000)
  assert.equal(good.now().running, 0)
  assert.match(
    good.now().reason,
    /^once\.\d exited with code 0 on node\d+ and is not restarted: start it with 'skep deploy'/,
  )
  const bad = await withTask('app:crashes')
  await bad.becomes('failing')
  await bad.h.run(60_000)
  assert.match(bad.now().reason, /; its restart policy does not start it again$/)
  await Promise.all([good.h.stop(), bad.h.stop()])
})

for (const [Condition, afterUpdate] of [
  ['none', 'complete'],
  ['on-failure', 'paused'],
] as const) {
  test(`a service with the restart condition ${Condition} is complete after each run that a cron tool starts`, async () => {
    const TaskTemplate = { RestartPolicy: { Condition }, ContainerSpec: { Image: 'app:ends' } }
    const { h, id, now } = await withService(replicated('run', 0, { TaskTemplate }))
    const stateAfter = async (Replicas: number, ForceUpdate = 0) => {
      await h.updateService(id, () =>
        replicated('run', Replicas, { TaskTemplate: { ...TaskTemplate, ForceUpdate } }),
      )
      await h.run(60_000)
      return now().state
    }
    assert.deepEqual(
      [await stateAfter(1), await stateAfter(0), await stateAfter(1)],
      ['complete', 'stopped', 'complete'],
    )
    // Docker pauses both. A server may have `on-failure` too, and its early exit must not pass.
    assert.equal(await stateAfter(1, 1), afterUpdate)
    await h.stop()
  })
}

test('a service is updating from the start of an update until all replicas have the new spec', async () => {
  const { h, id, now, becomes } = await withService(replicated('web', 3))
  await becomes('converged')
  await h.updateService(id, withImage('app:2'))
  assert.deepEqual(now(), {
    state: 'updating',
    reason: '3 replicas left to update',
    running: 3,
    desired: 3,
  })
  await h.until('one is updated', () => now().reason.startsWith('2 replicas left'))
  await h.until('the last one starts', () =>
    now().reason.startsWith('the update waits for its new tasks; web.'),
  )
  assert.equal(now().running, 2)
  await h.until('the last one runs', () => now().reason === 'the update monitors its new tasks')
  assert.equal(now().running, 3)
  await becomes('converged')
  assert.ok(h.running(id).every(({ spec }) => spec.ContainerSpec?.Image === 'app:2'))
  await h.stop()
})

test('a failed update is paused, or rolled back until the next update', async () => {
  const updateTo = (FailureAction: string) => withImage('app:crashes', { UpdateConfig: { FailureAction } })
  const { h, id, now, becomes } = await withService(replicated('web', 2))
  await becomes('converged')
  await h.updateService(id, updateTo('pause'))
  assert.match(
    (await becomes('paused')).reason,
    /^update paused because a new task failed; web\.\d failed on \S+$/,
  )
  await h.updateService(id, withImage('app:1'))
  await becomes('converged')
  await h.updateService(id, updateTo('rollback'))
  const { reason, running } = await becomes('rolled-back')
  assert.match(reason, /^the update to revision \d failed and was rolled back$/)
  assert.equal(running, 2)
  // A deployment of the same spec clears the failed update's status.
  const noted = h.store.update((tx) => tx.update('services', id, { updateStatus: undefined }))
  await h.run(10)
  await noted
  assert.equal(now().state, 'converged')
  await h.updateService(id, withImage('app:3'))
  await becomes('converged')
  await h.stop()
})

test('a rollback by a user ends as converged', async () => {
  const { h, id, becomes } = await withService(replicated('web', 2))
  await becomes('converged')
  await h.updateService(id, withImage('app:2'))
  await becomes('converged')
  await h.rollbackService(id)
  await becomes('updating')
  await becomes('converged')
  assert.equal(h.service(id).updateStatus?.state, 'rollback_completed')
  await h.stop()
})

test('a service with zero replicas is stopped', async () => {
  const { h, id, now, becomes } = await withService(replicated('web', 2))
  await becomes('converged')
  await h.updateService(id, (spec) => ({ ...spec, Mode: { Replicated: { Replicas: 0 } } }))
  assert.deepEqual(now(), { state: 'stopped', reason: '', running: 0, desired: 0 })
  await h.stop()
})

test('a global service needs a task on each node that accepts tasks', async () => {
  const { h, now, becomes } = await withService({ ...replicated('agent', 0), Mode: { Global: {} } })
  assert.deepEqual((await becomes('converged')).desired, 3)
  const [node = ''] = await h.addNodes(1)
  await h.until('a fourth one', () => now().desired === 4)
  await becomes('converged')
  await h.setAvailability(node, 'drain')
  await h.until('three again', () => now().desired === 3 && now().state === 'converged')
  await h.stop()
})

test('a job is updating until it has all its completions', async () => {
  const Mode = { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 3 } }
  const TaskTemplate = { ...restartsSoon, ContainerSpec: { Image: 'app:ends' } }
  const { h, id, now, becomes } = await withService({ Name: 'job', Mode, TaskTemplate })
  await h.until(
    'one is complete',
    () => now().running === 1 && h.tasks(id).some(({ status }) => status.state === TaskState.Running),
  )
  assert.deepEqual(now(), { state: 'updating', reason: '1 of 3 tasks are complete', running: 1, desired: 3 })
  assert.deepEqual(await becomes('complete'), { state: 'complete', reason: '', running: 3, desired: 3 })
  await h.stop()
})

test('the reason explains in one sentence what the tasks wait for, or why they failed', () => {
  const { Pending, Preparing, Ready, Failed, Shutdown } = TaskState
  const web = aService({}, { id: 'web' })
  const reason = (service: Service, ...tasks: readonly Task[]) => {
    const tables = emptyTables()
    tables.nodes.set('node1', aNode('node1', { description: { Hostname: 'host' } }))
    tables.nodes.set('node2', aNode('node2'))
    for (const task of tasks) tables.tasks.set(task.id, task)
    return computeServiceState(tables, service, 100_000).reason
  }
  assert.equal(reason(web), 'tasks are about to be created')
  assert.equal(reason({ ...web, waitsFor: 'waits for db' }), 'waits for db')
  assert.equal(reason(web, aTask(web, { state: Preparing })), 'web.1 is preparing on host')
  assert.equal(reason(web, aTask(web, { state: Preparing, nodeId: 'node2' })), 'web.1 is preparing on node2')
  assert.equal(reason(web, aTask(web, { state: Pending, nodeId: 'gone' })), 'web.1 is pending')
  const global = aService({ Mode: { Global: {} } }, { id: 'web' })
  assert.equal(reason(global, aTask(global, { state: Preparing, slot: 0 })), 'web.node1 is preparing on host')

  const next = (quickFailures: number) =>
    aTask(web, { state: Ready, createdAtMs: 2, restart: { attempts: 9, quickFailures } })
  const failed = aTask(web, { state: Failed, desiredState: Shutdown, createdAtMs: 1 })
  const because = (more: object, task = failed) => ({ ...task, status: { ...task.status, ...more } })
  assert.equal(reason(web, because({ message: 'starting' }), next(1)), 'web.1 failed on host: starting')
  const exit = because({ message: 'starting', err: 'exit 1' })
  assert.equal(reason(web, exit, next(2)), 'web.1 failed on host: exit 1 (2 failures in a row)')
  assert.equal(reason(web, { ...exit, nodeId: 'gone' }, next(0)), 'web.1 failed: exit 1')
  assert.equal(reason(web, { ...exit, specVersion: 7 }, next(0)), 'web.1 is ready on host', 'of another spec')
  assert.equal(
    reason(web, because({ err: 'no room' }, aTask(web, { state: Pending })), exit),
    'web.1: no room',
  )
})

test('the state of an unchanged service is computed once, however many tasks it has', async () => {
  for (const replicas of [1, 2]) {
    const { h, now, becomes } = await withService(replicated('web', replicas))
    assert.equal(await becomes('converged'), now())
    await h.stop()
  }
})
