import assert from 'node:assert/strict'
import { test } from 'node:test'
import { planEnforcement } from '../../../../src/manager/orchestrator/enforcer/constraint-enforcer.js'
import type { NodeDescription, TaskSpec } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { Harness, replicated } from '../../../sim/orchestrator/harness.js'
import { aNode, aService, aTask } from './builders.js'

const GiB = 2 ** 30

function nodeWith(Resources: NonNullable<NodeDescription['Resources']>) {
  return aNode('node1', { description: { Hostname: 'a', Resources } })
}

const none = () => undefined

function reserving(memory: number): TaskSpec {
  return { Resources: { Reservations: { MemoryBytes: memory * GiB } } }
}

test('a task is evicted if its node meets neither its own constraints nor the newer ones of its service', () => {
  const inZone = (zone: string) => ({ Placement: { Constraints: [`node.labels.zone==${zone}`] } })
  const service = aService({ TaskTemplate: inZone('new') })
  const task = aTask(service, { spec: inZone('old') })
  const victimsIn = (zone: string) =>
    planEnforcement(aNode('node1', { spec: { Labels: { zone } } }), [task], () => service)
  assert.deepEqual(['new', 'old', 'other'].map(victimsIn), [[], [], [task.id]])
})

test('a task that stayed after a change of constraints is updated once its node no longer meets them', async () => {
  const h = new Harness()
  const [a = ''] = await h.addNodes(1, { Labels: { zone: 'a' } })
  const id = await h.createService(replicated('web', 1))
  await h.until('running', () => h.running(id).length === 1)
  const Placement = { Constraints: ['node.labels.zone==a'] }
  await h.updateService(id, (spec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, Placement } }))
  const [b] = await h.addNodes(1, { Labels: { zone: 'a' } })
  await h.updateNode(a, { spec: { Labels: { zone: 'b' } } })
  await h.until('moved', () => h.running(id)[0]?.nodeId === b)
  await h.stop()
})

test('constraints are enforced only on active nodes, and only for tasks that must run', () => {
  const service = aService({ TaskTemplate: { Placement: { Constraints: ['node.id==other'] } } })
  const task = aTask(service)
  for (const Availability of ['pause', 'drain']) {
    const node = aNode('node1', { spec: { Availability } })
    assert.deepEqual(
      planEnforcement(node, [task], () => service),
      [],
    )
  }
  const status = { state: 'down' as const, message: '', addr: '' }
  assert.deepEqual(
    planEnforcement(aNode('node1', { status }), [task], () => service),
    [],
  )
  assert.deepEqual(
    planEnforcement(aNode('node1', { spec: {} }), [task], () => service),
    [task.id],
  )
  const stopping = aTask(service, { desiredState: TaskState.Shutdown })
  const ended = aTask(service, { state: TaskState.Failed })
  assert.deepEqual(
    planEnforcement(aNode(), [stopping, ended], () => service),
    [],
  )
})

test('a node that became too small keeps running tasks first, then the older ones', () => {
  const service = aService({ TaskTemplate: reserving(2) })
  const preparing = aTask(service, { state: TaskState.Preparing, createdAtMs: 1 })
  const newer = aTask(service, { createdAtMs: 3 })
  const older = aTask(service, { createdAtMs: 2 })
  const victims = (gib: number) =>
    planEnforcement(nodeWith({ MemoryBytes: gib * GiB, NanoCPUs: 1 }), [preparing, newer, older], none)
  assert.deepEqual(victims(6), [])
  assert.deepEqual(victims(4), [preparing.id])
  assert.deepEqual(victims(3), [preparing.id, newer.id])
})

test('reserved CPUs count like reserved memory, and a node without a description keeps its tasks', () => {
  const service = aService({ TaskTemplate: { Resources: { Reservations: { NanoCPUs: 2 } } } })
  const tasks = [aTask(service, { createdAtMs: 1 }), aTask(service, { createdAtMs: 1 })]
  assert.deepEqual(planEnforcement(nodeWith({ NanoCPUs: 4 }), tasks, none), [])
  assert.deepEqual(planEnforcement(nodeWith({ NanoCPUs: 3 }), tasks.toReversed(), none), [tasks[1]?.id])
  assert.deepEqual(planEnforcement(aNode(), tasks, none), [])
})

test('a smaller task may stay where a larger one does not fit', () => {
  const large = aTask(aService({ TaskTemplate: reserving(3) }), { createdAtMs: 1 })
  const small = aTask(aService({ TaskTemplate: reserving(1) }), { createdAtMs: 2 })
  assert.deepEqual(planEnforcement(nodeWith({ MemoryBytes: 2 * GiB }), [large, small], none), [large.id])
})

test('assigned generic resources must still be there, and each belongs to one task', () => {
  const gpu = (Value: string) => ({ NamedResourceSpec: { Kind: 'gpu', Value } })
  const ssd = (Value: number) => ({ DiscreteResourceSpec: { Kind: 'ssd', Value } })
  const with_ = (createdAtMs: number, ...genericResources: object[]) =>
    aTask(aService(), { createdAtMs, assignment: { genericResources } })
  const tasks = [with_(1, gpu('0')), with_(2, gpu('1')), with_(3, ssd(2)), with_(4, ssd(2)), with_(5)]
  const node = nodeWith({ GenericResources: [gpu('1'), ssd(3)] })
  assert.deepEqual(planEnforcement(node, tasks, none), [tasks[0]?.id, tasks[3]?.id])
  const fpga = { NamedResourceSpec: { Kind: 'fpga', Value: '0' } }
  assert.deepEqual(planEnforcement(nodeWith({ GenericResources: [fpga] }), tasks.slice(0, 1), none), [
    tasks[0]?.id,
  ])
})

test('an evicted task is stopped, and its slot is filled once it has stopped', async () => {
  const h = new Harness()
  const [a = '', b = ''] = await h.addNodes(2, { Labels: { zone: 'a' } })
  const TaskTemplate = {
    ContainerSpec: { Image: 'app:1' },
    Placement: { Constraints: ['node.labels.zone==a'] },
  }
  h.behaviours.set('app:1', { stopMs: 3000 })
  const id = await h.createService(replicated('web', 2, { TaskTemplate }))
  await h.until('running', () => h.running(id).length === 2)
  await h.updateNode(a, { spec: { Labels: { zone: 'b' } } })
  await h.run(1000)
  const old = h.tasks(id).find((task) => task.nodeId === a)
  assert.deepEqual([old?.status.state, old?.desiredState], [TaskState.Running, TaskState.Shutdown])
  assert.equal(old?.status.err, 'assigned node no longer meets constraints')
  await h.updateNode(a, { spec: { Availability: 'pause', Labels: { zone: 'b' } } })
  await h.until('moved', () => h.running(id).length === 2)
  assert.deepEqual(
    h.running(id).map(({ nodeId }) => nodeId),
    [b, b],
  )
  assert.deepEqual(h.violations, [])
  await h.stop()
})
