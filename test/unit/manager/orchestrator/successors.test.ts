import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createAllocatorLoop } from '../../../../src/manager/allocator/allocator.js'
import { orchestratorLoops } from '../../../../src/manager/orchestrator-loops.js'
import { computeServiceState } from '../../../../src/manager/orchestrator/index.js'
import { createSchedulerLoop } from '../../../../src/manager/scheduler/index.js'
import type { ServiceSpec, TaskSpec } from '../../../../src/model/spec/index.js'
import { mayRun } from '../../../../src/model/tasks/task-predicates.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { Harness, replicated, withImage } from '../../../sim/orchestrator/harness.js'

/** Runs one task on the only node, with the real allocator and scheduler. */
async function running(more: ServiceSpec = {}, template: TaskSpec = {}) {
  const h = new Harness({
    loops: [...orchestratorLoops, createAllocatorLoop, createSchedulerLoop],
    placement: false,
  })
  const [node = ''] = await h.addNodes(1)
  await h.updateNode(node, { description: { Hostname: 'a', Resources: { MemoryBytes: 100, NanoCPUs: 100 } } })
  h.behaviours.set('typo:1', { refuses: 'rejected' })
  h.behaviours.set('slow:1', { pullMs: 600_000 })
  const TaskTemplate = { ContainerSpec: { Image: 'app:1' }, ...template }
  const id = await h.createService(replicated('web', 1, { TaskTemplate, ...more }))
  await h.until('running', () => h.running(id).length === 1)
  const old = h.running(id)[0]?.id ?? assert.fail()
  return {
    h,
    id,
    node,
    old,
    runsOld: () => h.running(id).some((task) => task.id === old),
    reason: () => computeServiceState(h.store.view, h.service(id), h.store.clock.nowMs()).reason,
  }
}

const EndpointSpec = { Ports: [{ TargetPort: 80, PublishedPort: 80, PublishMode: 'host' }] }
const kinds: Readonly<Record<string, readonly [ServiceSpec, TaskSpec?]>> = {
  'a replicated service': [{}],
  'a global service': [{ Mode: { Global: {} } }],
  'a host port': [{ EndpointSpec }],
  'a host port and start-first': [{ EndpointSpec, UpdateConfig: { Order: 'start-first' } }],
  'a global service with a host port': [{ Mode: { Global: {} }, EndpointSpec }],
  'memory for only one task': [{}, { Resources: { Reservations: { MemoryBytes: 60 } } }],
  'one replica per node': [{}, { Placement: { MaxReplicas: 1 } }],
}

for (const [kind, [spec, template]] of Object.entries(kinds)) {
  test(`the old task runs until the pull has ended, and ends before the new one starts: ${kind}`, async () => {
    const { h, id, node, old, runsOld } = await running(spec, template)
    h.behaviours.set('app:1', { stopMs: 1000 })
    await h.updateService(id, withImage('slow:1'))
    await h.run(1000)
    // A new leader checks all nodes for tasks that do not fit.
    await h.changeLeader()
    await h.run(595_000)
    assert.ok(runsOld(), h.describe())
    const next = () => h.live(id).find((task) => task.id !== old)
    assert.deepEqual([next()?.nodeId, next()?.status.state], [node, TaskState.Preparing])
    await h.until('the start', () => next()?.desiredState === TaskState.Running, 10_000)
    assert.equal(h.tasks(id).filter(mayRun).length, 1)
    assert.deepEqual([h.tasks(id).length, h.violations], [2, []])
    await h.stop()
  })
}

for (const [FailureAction, state, cause] of [
  ['pause', 'paused', /^update paused .*; web.1 could not start on a/],
  ['continue', 'completed', /^1 replica left to update; web.1 could not start on a/],
  ['rollback', 'rollback_completed', /failed and was rolled back/],
] as const) {
  test(`a missing image fails the update, and the old task runs on: ${FailureAction}`, async () => {
    const { h, id, runsOld, reason } = await running({ UpdateConfig: { FailureAction } })
    await h.updateService(id, withImage('typo:1'))
    await h.run(120_000)
    assert.equal(h.service(id).updateStatus?.state, state)
    assert.match(reason(), cause)
    assert.ok(runsOld(), h.describe())
    await h.updateService(id, withImage('app:1'))
    await h.run(60_000)
    assert.ok(runsOld() && h.live(id).length === 1, h.describe())
    await h.stop()
  })
}

test('a rollback during the pull stops only the new task', async () => {
  const { h, id, runsOld } = await running({ EndpointSpec })
  await h.updateService(id, withImage('slow:1'))
  await h.run(1000)
  await h.rollbackService(id)
  await h.until('the rollback', () => h.service(id).updateStatus?.state === 'rollback_completed')
  assert.ok(runsOld() && h.live(id).length === 1, h.describe())
  await h.stop()
})

test('a prepared task on a node that is out of reach relieves the old one only when the node is back', async () => {
  const { h, id, node, runsOld } = await running()
  await h.updateService(id, withImage('slow:1'))
  await h.run(1000)
  await h.setNodeState(node, 'disconnected')
  await h.run(700_000)
  assert.ok(runsOld(), h.describe())
  await h.setNodeState(node, 'ready')
  await h.until('the stop', () => !runsOld(), 100)
  await h.stop()
})

test('if the old task ends meanwhile, it heals on its port until the same new task takes over', async () => {
  const { h, id, old } = await running({ EndpointSpec })
  const runs = (image: string) => h.running(id).some(({ spec }) => spec.ContainerSpec?.Image === image)
  await h.updateService(id, withImage('slow:1'))
  await h.run(1000)
  const successor = h.live(id).find((task) => task.id !== old)
  await h.report(old, TaskState.Failed)
  await h.until('the old release', () => runs('app:1'), 6000)
  await h.until('the new release', () => runs('slow:1'), 600_000)
  assert.deepEqual(
    h.live(id).map((task) => task.id),
    [successor?.id],
  )
  await h.stop()
})

test('a task that has the port of the old one waits for its end without a timeout', async () => {
  const { h, id } = await running({ EndpointSpec })
  h.behaviours.set('app:1', { stopMs: 600_000 })
  await h.updateService(id, withImage('app:2'))
  await h.run(590_000)
  assert.equal(h.live(id)[0]?.desiredState, TaskState.Ready)
  await h.until('the new task', () => h.running(id).length === 1)
  await h.stop()
})

test('a mistyped constraint stops no task, also after a change of its node', async () => {
  const { h, id, node, runsOld, reason } = await running()
  const Placement = { Constraints: ['node.labels.zone==typo'] }
  await h.updateService(id, (spec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, Placement } }))
  await h.updateNode(node, { spec: { Availability: 'active', Labels: { rack: '1' } } })
  await h.run(60_000)
  assert.ok(runsOld(), h.describe())
  assert.match(reason(), /^1 replica left to update; web.1: no suitable node/)
  await h.stop()
})

test('an update that continues past a missing image tries once, if tasks are not restarted', async () => {
  const { h, id, runsOld } = await running(
    { UpdateConfig: { FailureAction: 'continue' } },
    { RestartPolicy: { Condition: 'none' } },
  )
  await h.updateService(id, withImage('typo:1'))
  await h.run(10_000)
  assert.deepEqual([h.service(id).updateStatus?.state, h.tasks(id).length, runsOld()], ['paused', 2, true])
  await h.stop()
})

test('a bad update keeps the successor for which the old task is already stopping', async (t) => {
  const { h, id } = await running()
  t.after(() => h.stop())
  h.behaviours.set('app:1', { stopMs: 10_000 })
  await h.updateService(id, withImage('app:2'))
  await h.run(2000)
  await h.updateService(id, withImage('typo:1'))
  await h.run(60_000)
  assert.equal(h.running(id).length, 1)
})

test('an old task that ends during a failed update comes back', async (t) => {
  const { h, id, old } = await running()
  t.after(() => h.stop())
  await h.updateService(id, withImage('typo:1'))
  await h.run(10_000)
  await h.report(old, TaskState.Failed)
  await h.run(60_000)
  assert.equal(h.running(id).length, 1)
})

test('a drain that no node can relieve does not hold up an update', async (t) => {
  const { h, id, node } = await running({ EndpointSpec })
  t.after(() => h.stop())
  await h.addNodes(1)
  await h.updateService(id, (spec) => ({ ...spec, Mode: { Replicated: { Replicas: 2 } } }))
  await h.until('two replicas', () => h.running(id).length === 2)
  await h.setAvailability(node, 'drain')
  await h.run(10_000)
  await h.updateService(id, withImage('app:2'))
  await h.run(60_000)
  assert.ok(h.running(id).some(({ spec }) => spec.ContainerSpec?.Image === 'app:2'))
})
