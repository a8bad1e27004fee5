import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ServiceSpec, TaskSpec, UpdateConfig } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { createAllocatorLoop } from '../../../../src/manager/allocator/allocator.js'
import { orchestratorLoops } from '../../../../src/manager/orchestrator-loops.js'
import { computeServiceState } from '../../../../src/manager/orchestrator/index.js'
import { explainTask, createSchedulerLoop } from '../../../../src/manager/scheduler/index.js'
import { Harness, ms, replicated, second, withImage } from '../../../sim/orchestrator/harness.js'

const { Running, Shutdown } = TaskState

/** A service on two nodes, of which the first is about to be drained. Tasks take a second to start. */
async function drainable(replicas: number, UpdateConfig: UpdateConfig, more: ServiceSpec = {}) {
  const h = new Harness()
  const [a = '', b = ''] = await h.addNodes(2)
  h.behaviours.set('app:1', { startMs: 1000, stopMs: 200 })
  await h.setAvailability(b, 'pause')
  const id = await h.createService(replicated('web', replicas, { UpdateConfig, ...more }))
  await h.until(
    'all running',
    () => h.tasks(id).filter(({ status }) => status.state === Running).length === replicas,
  )
  await h.setAvailability(b, 'active')
  const on = (node: string) => h.running(id).filter((task) => task.nodeId === node)
  return { h, id, a, b, on }
}

test('a stop-first drain respects the update parallelism', async () => {
  const { h, id, a, b, on } = await drainable(4, { Parallelism: 1 })
  await h.setAvailability(a, 'drain')
  await h.watch(
    'drained',
    () => on(b).length === 4,
    () => assert.ok(h.running(id).length >= 3, h.describe()),
  )
  assert.deepEqual(on(a), [])
  assert.equal(h.service(id).updateStatus, undefined)
  assert.deepEqual(h.violations, [])
  await h.stop()
})

test('a drain follows a start-first update order, so no replica is ever missing', async () => {
  const { h, id, a, b, on } = await drainable(4, { Parallelism: 2, Order: 'start-first' })
  await h.setAvailability(a, 'drain')
  let most = 0
  await h.watch(
    'drained',
    () => on(a).length === 0,
    () => {
      assert.ok(h.running(id).length >= 4, h.describe())
      most = Math.max(most, h.live(id).length)
    },
  )
  assert.equal(most, 6)
  await h.until('tidy', () => h.live(id).length === 4)
  assert.equal(on(b).length, 4)
  await h.stop()
})

test('with parallelism 0 all tasks leave at once, as in Docker', async () => {
  const { h, id, a } = await drainable(4, { Parallelism: 0 })
  await h.setAvailability(a, 'drain')
  await h.run(200)
  assert.equal(h.running(id).length, 0)
  await h.stop()
})

test('a task that waits to be moved reports that until the drain is cancelled', async () => {
  const { h, id, a, on } = await drainable(3, { Parallelism: 1, Order: 'start-first' })
  await h.setAvailability(a, 'drain')
  await h.run(100)
  const summaries = async () => {
    const explained = on(a).map((task) => explainTask(h.env, h.store, task, new AbortController().signal))
    await h.run(1)
    return (await Promise.all(explained)).map(({ summary }) => summary).join()
  }
  assert.match(await summaries(), /waits to be moved off its node/)
  await h.setAvailability(a, 'active')
  await h.until('as before', () => h.live(id).length === 3)
  assert.equal(on(a).length, 3)
  assert.doesNotMatch(await summaries(), /waits/)
  await h.stop()
})

const placed = (Placement: NonNullable<TaskSpec['Placement']>) => ({
  TaskTemplate: { ContainerSpec: { Image: 'app:1' }, Placement },
})

for (const [obstacle, spec] of Object.entries<ServiceSpec>({
  'a constraint': placed({ Constraints: ['node.id==node001'] }),
  'a limit per node': placed({ MaxReplicas: 1 }),
  'a host port': {
    EndpointSpec: { Ports: [{ Protocol: 'tcp', TargetPort: 80, PublishedPort: 80, PublishMode: 'host' }] },
  },
})) {
  test(`a drain empties its node although ${obstacle} leaves no other, and the status says so`, async () => {
    for (const Order of ['stop-first', 'start-first']) {
      const h = new Harness({
        loops: [...orchestratorLoops, createAllocatorLoop, createSchedulerLoop],
        placement: false,
      })
      await h.addNodes(3)
      const id = await h.createService(
        replicated('web', 3, { ...spec, UpdateConfig: { Parallelism: 1, Order } }),
      )
      await h.until('all running', () => h.running(id).length === 3)
      const others = h.running(id).filter(({ nodeId }) => nodeId !== 'node001')
      await h.setAvailability('node001', 'drain')
      await h.run(2000)
      assert.deepEqual(h.running(id), others)
      const { state, reason } = computeServiceState(h.store.view, h.service(id), h.store.clock.nowMs())
      assert.match(`${state}: ${reason}`, /^pending: web.\d: no suitable node/)
      await h.setAvailability('node001', 'active')
      await h.until('back', () => h.running(id).length === 3 && h.live(id).length === 3)
      assert.deepEqual(h.violations, [])
      await h.stop()
    }
  })
}

test('a drain empties its node if successors fail, and they start when the fault ends', async () => {
  for (const Order of ['stop-first', 'start-first']) {
    for (const refuses of ['rejected', 'failed'] as const) {
      const { h, id, a, b, on } = await drainable(3, { Parallelism: 1, Order })
      h.behaviours.set('app:1', { refuses })
      await h.setAvailability(a, 'drain')
      await h.until('drained', () => on(a).length === 0, 2000)
      h.behaviours.set('app:1', {})
      await h.until('moved', () => on(b).length === 3 && h.live(id).length === 3, 15_000)
      await h.stop()
    }
  }
})

test('a drain keeps its pace while tasks move, and waits a minute for a pull that hangs', async () => {
  const { h, id, a, b, on } = await drainable(5, { Parallelism: 1 })
  h.behaviours.set('app:1', { pullMs: 30_000 })
  await h.setAvailability(a, 'drain')
  await h.watch(
    'three have left',
    () => on(a).length === 2,
    () => assert.ok(h.running(id).length >= 4, h.describe()),
  )
  h.silent.add(b)
  await h.run(55_000)
  assert.equal(on(a).length, 2)
  await h.run(10_000)
  assert.equal(on(a).length, 0)
  await h.stop()
})

test('a task with the restart condition none does not run again after it has lost its node', async () => {
  const TaskTemplate = {
    ...placed({ Constraints: ['node.labels.off!=1'] }).TaskTemplate,
    RestartPolicy: { Condition: 'none' },
  }
  for (const Mode of [{ Replicated: { Replicas: 1 } }, { ReplicatedJob: {} }]) {
    for (const event of ['drain', 'down', 'label'] as const) {
      const { h, id, a } = await drainable(1, {}, { TaskTemplate, Mode })
      if (event === 'drain') await h.setAvailability(a, event)
      else if (event === 'down') await h.setNodeState(a, event)
      else await h.updateNode(a, { spec: { Labels: { off: '1' } } })
      await h.run(2000)
      await h.setAvailability(a, 'active')
      await h.changeLeader()
      await h.run(20_000)
      assert.deepEqual(
        h.tasks(id).map(({ desiredState }) => desiredState),
        [Shutdown],
        event,
      )
      assert.match(
        computeServiceState(h.store.view, h.service(id), h.store.clock.nowMs()).reason,
        /had to leave its node/,
      )
      await h.stop()
    }
  }
})

test('a drain of the only node stops all its tasks at once', async () => {
  const h = new Harness()
  const [a = ''] = await h.addNodes(1)
  const id = await h.createService(replicated('web', 3))
  await h.until('all running', () => h.running(id).length === 3)
  await h.setAvailability(a, 'drain')
  await h.run(50)
  assert.deepEqual([h.running(id).length, h.live(id).length], [0, 3])
  await h.stop()
})

test('a drain does not wait for a node that goes down', async () => {
  const { h, id, a, b, on } = await drainable(4, { Parallelism: 1, Order: 'start-first' })
  h.behaviours.set('app:1', { startMs: 20_000 })
  await h.setAvailability(a, 'drain')
  await h.run(100)
  h.silent.add(a)
  await h.setNodeState(a, 'down')
  await h.run(30_000)
  assert.equal(on(b).length, 4)
  assert.equal(h.live(id).length, 4)
  await h.stop()
})

test('tasks that do not run yet leave at once', async () => {
  const { h, id, a, b } = await drainable(0, { Parallelism: 1 })
  h.behaviours.set('app:1', { startMs: 60_000 })
  await h.setAvailability(b, 'pause')
  await h.updateService(id, (spec) => ({ ...spec, Mode: { Replicated: { Replicas: 3 } } }))
  await h.run(1000)
  await h.setAvailability(b, 'active')
  await h.setAvailability(a, 'drain')
  await h.run(1000)
  const left = h.live(id).filter(({ nodeId }) => nodeId === a)
  assert.deepEqual(left, [])
  assert.equal(h.live(id).length, 3)
  await h.stop()
})

test('a drain and an update together move no more slots at once than the settings allow', async () => {
  const { h, id, a, b, on } = await drainable(6, { Parallelism: 2, Monitor: 500 * ms })
  h.behaviours.set('app:2', { startMs: 1000, stopMs: 200 })
  await h.updateService(id, withImage('app:2'))
  await h.run(300)
  await h.setAvailability(a, 'drain')
  await h.watch(
    'updated and drained',
    () => h.service(id).updateStatus?.state === 'completed' && on(b).length === 6,
    () => assert.ok(h.running(id).length >= 4, h.describe()),
  )
  await h.stop()
})

test('a paused update does not keep tasks from leaving', async () => {
  const { h, id, a, b, on } = await drainable(3, { Parallelism: 1, Monitor: 500 * ms })
  h.behaviours.set('bad:1', { refuses: 'failed' })
  await h.updateService(id, withImage('bad:1', { UpdateConfig: { Parallelism: 1, Order: 'start-first' } }))
  await h.until('paused', () => h.service(id).updateStatus?.state === 'paused')
  h.behaviours.set('bad:1', { startMs: 300 })
  await h.setAvailability(a, 'drain')
  await h.watch(
    'drained',
    () => on(b).length === 3,
    () => assert.ok(h.running(id).length >= 3, h.describe()),
  )
  assert.equal(h.service(id).updateStatus?.state, 'paused')
  await h.stop()
})

test('a drain continues if the update is paused meanwhile', async () => {
  const { h, id, a, on } = await drainable(3, { Parallelism: 1, Order: 'start-first' })
  h.behaviours.set('app:1', { startMs: 5000 })
  await h.setAvailability(a, 'drain')
  await h.run(1000)
  h.behaviours.set('bad:1', { refuses: 'rejected' })
  await h.updateService(id, withImage('bad:1'))
  await h.until('paused', () => h.service(id).updateStatus?.state === 'paused')
  h.behaviours.set('bad:1', {})
  await h.until('drained', () => on(a).length === 0, 700_000)
  await h.until('tidy', () => h.running(id).length === 3 && h.live(id).length === 3)
  await h.stop()
})

test('a new leader continues a drain, with no more slots at once than before', async () => {
  for (const Order of ['stop-first', 'start-first']) {
    const { h, id, a, b, on } = await drainable(5, { Parallelism: 1, Order })
    await h.setAvailability(a, 'drain')
    const least = Order === 'start-first' ? 5 : 4
    for (let step = 0; on(b).length < 5; step++) {
      assert.ok(step < 500, h.describe())
      await h.run(50)
      assert.ok(h.running(id).length >= least, h.describe())
      // Changes the leader at several points of the drain.
      if (step % 31 === 3) await h.changeLeader(step % 3)
    }
    assert.deepEqual(h.violations, [])
    await h.stop()
  }
})

test('a moved task keeps its restart history, and does not count as an update failure', async () => {
  const RestartPolicy = { MaxAttempts: 2, Delay: 100 * ms }
  const TaskTemplate = { ContainerSpec: { Image: 'app:1' }, RestartPolicy }
  const { h, id, a, b, on } = await drainable(1, { Order: 'start-first' }, { TaskTemplate })
  await h.report(h.running(id)[0]?.id ?? '', TaskState.Failed)
  await h.until('restarted', () => h.running(id).length === 1)
  await h.setAvailability(on(a).length === 1 ? a : b, 'drain')
  await h.run(5000)
  const [task] = h.running(id)
  assert.equal(task?.restart?.attempts, 1)
  await h.stop()
})

test('a global service stops its task on a drained node at once', async () => {
  const h = new Harness()
  const [a = ''] = await h.addNodes(2)
  const spec = replicated('agent', 0, { Mode: { Global: {} }, UpdateConfig: { Delay: 60 * second } })
  const id = await h.createService(spec)
  await h.until('running', () => h.running(id).length === 2)
  await h.setAvailability(a, 'drain')
  await h.until('stopped', () => h.tasks(id).some(({ status }) => status.state === Shutdown))
  assert.deepEqual(
    h.tasks(id).map((task) => [task.nodeId === a, task.status.state]),
    h.tasks(id).map((task) => [task.nodeId === a, task.nodeId === a ? Shutdown : Running]),
  )
  await h.stop()
})

test('a drain ends even if an update fails meanwhile', async () => {
  for (const rolledBack of [false, true]) {
    const config = { Order: 'start-first', FailureAction: 'continue', Parallelism: 1, Monitor: 500 * ms }
    const { h, id, a, on } = await drainable(2, config, { RollbackConfig: config })
    h.behaviours.set('bad:1', { refuses: 'failed' })
    await h.setAvailability(a, 'drain')
    await h.updateService(id, withImage('bad:1'))
    const ended = rolledBack ? 'rollback_completed' : 'completed'
    if (rolledBack) {
      h.behaviours.set('app:1', { refuses: 'failed' })
      await h.rollbackService(id)
    }
    await h.until(ended, () => h.service(id).updateStatus?.state === ended)
    const { entries } = h
    await h.run(20_000)
    assert.equal(on(a).length, 0)
    assert.ok(h.entries - entries < 200, 'the update does not begin again and again')
    await h.until('no start', () => h.live(id).every(({ status }) => status.state !== TaskState.Starting))
    for (const image of ['app:1', 'bad:1']) h.behaviours.set(image, {})
    await h.until('running', () => h.running(id).length === 2)
    assert.equal(h.service(id).updateStatus?.state, ended)
    await h.stop()
  }
})
