import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createAllocatorLoop } from '../../../../src/manager/allocator/allocator.js'
import { orchestratorLoops } from '../../../../src/manager/orchestrator-loops.js'
import type { Task } from '../../../../src/model/objects.js'
import type { ServiceSpec, TaskSpec } from '../../../../src/model/spec/index.js'
import { createSchedulerLoop } from '../../../../src/manager/scheduler/index.js'
import { Harness, replicated, withImage } from '../../../sim/orchestrator/harness.js'

/** Starts a service with room for only some of its replicas, using the real allocator and scheduler. */
async function crowded(nodes: number, template: TaskSpec, more: ServiceSpec = {}, replicas = 3, room = 2) {
  const h = new Harness({
    loops: [...orchestratorLoops, createAllocatorLoop, createSchedulerLoop],
    placement: false,
  })
  for (const id of await h.addNodes(nodes)) {
    const GenericResources = [{ DiscreteResourceSpec: { Kind: 'gpu', Value: 2 } }]
    const Resources = { MemoryBytes: 24, NanoCPUs: 100, GenericResources }
    await h.updateNode(id, { description: { Hostname: id, Resources } })
  }
  const TaskTemplate = { ContainerSpec: { Image: 'app:1' }, ...template }
  const id = await h.createService(replicated('web', replicas, { TaskTemplate, ...more }))
  await h.until('those with room run', () => h.running(id).length === room)
  await h.run(3000)
  const isNew = (task: Task) => task.specVersion === h.service(id).specVersion
  return { h, id, updated: () => h.running(id).filter(isNew).length }
}

const reserving = (MemoryBytes: number): TaskSpec => ({ Resources: { Reservations: { MemoryBytes } } })
const changed = (template: TaskSpec) => (spec: ServiceSpec) => ({
  ...spec,
  TaskTemplate: { ...spec.TaskTemplate, ...template },
})

test('an update that lowers reservations does not wait for a replica without room', async () => {
  const { h, id, updated } = await crowded(1, reserving(9))
  await h.updateService(id, changed(reserving(7)))
  await h.until('all run', () => updated() === 3)
  await h.until('completed', () => h.service(id).updateStatus?.state === 'completed')
  await h.stop()
})

test('a start-first update does not wait for a replica without room', async () => {
  const UpdateConfig = { Parallelism: 1, Order: 'start-first' }
  const { h, id, updated } = await crowded(1, reserving(9), { UpdateConfig })
  await h.updateService(id, changed(reserving(7)))
  await h.until('all run', () => updated() === 3 && h.live(id).length === 3)
  await h.stop()
})

test('an update that moves all replicas to one node does not wait for a replica without room', async () => {
  const { h, id, updated } = await crowded(2, reserving(20))
  const Placement = { Constraints: ['node.hostname==node001'] }
  await h.updateService(id, changed({ ...reserving(8), Placement }))
  await h.until('all run', () => updated() === 3)
  await h.stop()
})

test('an update under a new leader does not wait for a replica without room', async () => {
  const { h, id, updated } = await crowded(1, reserving(9))
  await h.updateService(id, changed(reserving(7)))
  const isRefused = ({ specVersion, status }: Task) =>
    specVersion === h.service(id).specVersion && status.err !== undefined
  await h.until('the third finds no room', () => h.live(id).some(isRefused))
  await h.changeLeader()
  await h.until('all run', () => updated() === 3)
  await h.stop()
})

test('a rollback to reservations that no longer fit stops no replica', async () => {
  const { h, id, updated } = await crowded(1, reserving(11), { RollbackConfig: { Parallelism: 0 } })
  await h.updateService(id, (spec) => ({
    ...changed(reserving(7))(spec),
    RollbackConfig: { Parallelism: 1 },
  }))
  await h.until('all run', () => updated() === 3)
  await h.rollbackService(id)
  await h.run(30_000)
  assert.deepEqual([h.running(id).length, updated()], [3, 0])
  await h.rollbackService(id)
  await h.until('all run again', () => updated() === 3)
  await h.stop()
})

const port = { TargetPort: 80, PublishedPort: 80, PublishMode: 'host' }
const gpu = { DiscreteResourceSpec: { Kind: 'gpu', Value: 1 } }
const fleets: readonly (readonly [string, number, TaskSpec, ServiceSpec])[] = [
  ['memory', 1, reserving(9), {}],
  ['a GPU', 1, { Resources: { Reservations: { GenericResources: [gpu] } } }, {}],
  ['a port of the host', 2, {}, { EndpointSpec: { Ports: [port] } }],
  ['a node with fewer replicas', 2, { Placement: { MaxReplicas: 1 } }, {}],
]
for (const [what, nodes, template, more] of fleets) {
  test(`a replica that waits for ${what} does not keep others from a new image`, async () => {
    const { h, id, updated } = await crowded(nodes, template, more)
    await h.updateService(id, withImage('app:2'))
    await h.watch(
      'two are updated',
      () => updated() === 2,
      () => assert.ok(h.running(id).length >= 1, h.describe()),
    )
    await h.stop()
  })
}

test('several updates that fit on no node stop no replica', async () => {
  const { h, id } = await crowded(1, reserving(9))
  for (const zone of ['a', 'b', 'c']) {
    await h.updateService(id, changed({ Placement: { Constraints: [`node.labels.zone==${zone}`] } }))
    await h.run(30_000)
    assert.equal(h.running(id).length, 2, h.describe())
  }
  await h.stop()
})

test('however many replicas wait for room, only one of the others is updated at a time', async () => {
  const { h, id, updated } = await crowded(3, {}, { EndpointSpec: { Ports: [port] } }, 5, 3)
  h.behaviours.set('app:2', { startMs: 2000 })
  await h.updateService(id, withImage('app:2'))
  await h.watch(
    'three are updated',
    () => updated() === 3,
    () => assert.ok(h.running(id).length >= 2, h.describe()),
  )
  await h.stop()
})

test('the last running replica is not stopped before one that waited for room runs', async () => {
  const { h, id, updated } = await crowded(1, reserving(12), {}, 4)
  await h.updateService(id, changed(reserving(8)))
  await h.watch(
    'three are updated',
    () => updated() === 3,
    () => assert.ok(h.running(id).length >= 1, h.describe()),
  )
  await h.stop()
})
