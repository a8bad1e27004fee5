import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createAllocatorLoop } from '../../../../src/manager/allocator/allocator.js'
import { orchestratorLoops } from '../../../../src/manager/orchestrator-loops.js'
import { latestClusterVersion } from '../../../../src/model/cluster/cluster-version.js'
import type { Node, Task } from '../../../../src/model/objects.js'
import type { Mount, Resources, ServiceSpec, TaskSpec } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { fitsAsReplacement, createSchedulerLoop } from '../../../../src/manager/scheduler/index.js'
import { emptyTables } from '../../../../src/store/schema.js'
import { Harness, replicated, withImage } from '../../../sim/orchestrator/harness.js'
import { csiVolume } from '../../../lib/fakes/fake-csi-plugin.js'
import { timed } from '../../../lib/fakes/builders.js'
import { aNode, aService, aTask } from './builders.js'

/** Updates a start-first service with one replica on one node, using the real allocator and scheduler. */
async function updated(template: TaskSpec, more: ServiceSpec = {}) {
  const loops = [...orchestratorLoops, createAllocatorLoop, createSchedulerLoop]
  const h = new Harness({ loops, placement: false })
  const [node = ''] = await h.addNodes(1)
  await h.updateNode(node, {
    description: { Hostname: 'a', Resources: { MemoryBytes: 100, NanoCPUs: 100 } },
  })
  const TaskTemplate = { ContainerSpec: { Image: 'app:1' }, ...template }
  const UpdateConfig = { Parallelism: 1, Order: 'start-first' }
  const id = await h.createService(replicated('web', 1, { UpdateConfig, TaskTemplate, ...more }))
  await h.until('running', () => h.running(id).length === 1)
  await h.updateService(id, withImage('app:2'))
  await h.run(3000)
  const images = h.running(id).map((task) => task.spec.ContainerSpec?.Image)
  const message = h.service(id).updateStatus?.message
  await h.stop()
  return { images, message }
}

function isInTheWayOn(old: Task, desired: Task, node: Node, tasks: readonly Task[], view = emptyTables()) {
  view.nodes.set(node.id, node)
  for (const task of tasks) view.tasks.set(task.id, task)
  return fitsAsReplacement(timed(view), desired, old)
}

const fallback = 'update in progress: stop-first on slot 1, where the old task is in the way'

test('a start-first update stops the old task first if it holds the port', async () => {
  const port = { TargetPort: 80, PublishedPort: 80, PublishMode: 'host' }
  assert.deepEqual(await updated({}, { EndpointSpec: { Ports: [port] } }), {
    images: ['app:2'],
    message: fallback,
  })
})

test('a start-first update stops the old task first if the node may have only one replica', async () => {
  assert.deepEqual(await updated({ Placement: { MaxReplicas: 1 } }), {
    images: ['app:2'],
    message: fallback,
  })
})

test('a start-first update stops the old task first if it holds the memory', async () => {
  assert.deepEqual(await updated({ Resources: { Reservations: { MemoryBytes: 60 } } }), {
    images: ['app:2'],
    message: fallback,
  })
})

test('a start-first update starts first if there is room for both tasks', async () => {
  assert.deepEqual(await updated({ Resources: { Reservations: { MemoryBytes: 50 } } }), {
    images: ['app:2'],
    message: 'update in progress',
  })
})

test('a start-first update does not stop the old task if that would not help', async () => {
  const VolumeOptions = { DriverConfig: { Name: 'missing' } }
  const mounting = (mount: Mount) => ({
    TaskTemplate: { ContainerSpec: { Image: 'app:2', Mounts: [mount] } },
  })
  const changes: readonly ServiceSpec[] = [
    { TaskTemplate: { Placement: { Constraints: ['node.labels.zone==nowhere'] } } },
    { TaskTemplate: { Placement: { Platforms: [{ OS: 'windows' }] } } },
    mounting({ Type: 'volume', Target: '/data', VolumeOptions }),
    mounting({ Type: 'cluster', Target: '/data', Source: 'missing' }),
    { Labels: { 'skep.affinity': 'missing' } },
    { Labels: { 'skep.anti-affinity': 'db' } },
  ]
  for (const change of changes) {
    const loops = [...orchestratorLoops, createAllocatorLoop, createSchedulerLoop]
    const h = new Harness({ loops, placement: false })
    const [node = ''] = await h.addNodes(1)
    await h.updateNode(node, { description: { Engine: { Plugins: [] } } })
    await h.createService(replicated('db', 1))
    const UpdateConfig = { Parallelism: 1, Order: 'start-first' }
    const id = await h.createService(replicated('web', 1, { UpdateConfig }))
    await h.until('running', () => h.running(id).length === 1)
    await h.updateService(id, (spec) => ({
      ...spec,
      ...change,
      TaskTemplate: { ...spec.TaskTemplate, ...change.TaskTemplate, ForceUpdate: 1 },
    }))
    await h.run(30_000)
    assert.deepEqual([h.running(id).length, h.live(id).length], [1, 2], JSON.stringify(change))
    await h.stop()
  }
})

test('an old task is not in the way if the new one must run beside a task on another node', () => {
  const service = aService({ Labels: { 'skep.affinity': 'web' } })
  const isFree = (...others: readonly Task[]) => {
    const view = emptyTables()
    view.services.set(service.id, service)
    view.nodes.set('node2', aNode('node2'))
    const old = aTask(service)
    const pending = aTask(service, { state: TaskState.Pending })
    const desired = { ...pending, status: { ...pending.status, err: 'no suitable node' } }
    return isInTheWayOn(old, desired, aNode(), [old, desired, ...others], view)
  }
  assert.equal(isFree(), true)
  assert.equal(isFree(aTask(service, { nodeId: 'node2' })), false)
  assert.equal(isFree(aTask(service, { nodeId: 'node2', state: TaskState.Failed })), true)
})

test('an old task is in the way only if no other task has its port too', () => {
  const Ports = [{ TargetPort: 80, PublishedPort: 80, PublishMode: 'host' }]
  const endpoint = { spec: { Ports }, ports: Ports, virtualIPs: [] }
  const service = aService({ EndpointSpec: { Ports } })
  const old = aTask(service, { endpoint })
  const pending = aTask(service, { endpoint, state: TaskState.Pending })
  const desired = { ...pending, id: 'wanted', status: { ...pending.status, err: 'no suitable node' } }
  assert.equal(isInTheWayOn(old, desired, aNode(), [old, pending, desired]), true)
  assert.equal(isInTheWayOn(old, desired, aNode(), [old, aTask(service, { endpoint }), desired]), false)
})

test('an old task is not in the way if its node would refuse the new one anyway', () => {
  const service = aService()
  const isFree = (node: Partial<Node>, template: TaskSpec = {}) => {
    const old = aTask(service)
    const pending = aTask(service, { spec: template, state: TaskState.Pending })
    const desired = { ...pending, status: { ...pending.status, err: 'no suitable node' } }
    return isInTheWayOn(old, desired, aNode('node1', node), [old, desired])
  }
  assert.equal(isFree({}), true)
  assert.equal(isFree({ spec: {} }), true)
  assert.equal(isFree({ spec: { Availability: 'pause' } }), false)
  assert.equal(isFree({ status: { state: 'down', message: '', addr: '' } }), false)
  assert.equal(isFree({}, { Placement: { Constraints: ['node.id==node1'] } }), true)
  assert.equal(isFree({}, { Placement: { Constraints: ['node.id==node2'] } }), false)
})

test('an old task is not in the way if other tasks hold what the new one needs', () => {
  const service = aService()
  const gpu = (Value: string) => ({ NamedResourceSpec: { Kind: 'gpu', Value } })
  const ssd = (Value: number) => ({ DiscreteResourceSpec: { Kind: 'ssd', Value } })
  const Resources = { NanoCPUs: 10, MemoryBytes: 10, GenericResources: [gpu('a'), gpu('b'), ssd(4)] }
  const node = aNode('node1', { description: { Resources } })
  const reserving = (Reservations: Resources): TaskSpec => ({ Resources: { Reservations } })
  const isFree = (template: TaskSpec, other: Parameters<typeof aTask>[1]) => {
    const old = aTask(service, { spec: template })
    const pending = aTask(service, { spec: template, state: TaskState.Pending })
    const desired = { ...pending, status: { ...pending.status, err: 'no suitable node' } }
    return isInTheWayOn(old, desired, node, [old, aTask(service, other), desired])
  }
  assert.equal(isFree(reserving({ NanoCPUs: 6 }), { spec: reserving({ NanoCPUs: 4 }) }), true)
  assert.equal(isFree(reserving({ NanoCPUs: 6 }), { spec: reserving({ NanoCPUs: 5 }) }), false)
  assert.equal(isFree(reserving({ NanoCPUs: 6 }), { spec: reserving({ MemoryBytes: 10 }) }), true)
  assert.equal(isFree(reserving({ MemoryBytes: 6 }), { spec: reserving({ MemoryBytes: 5 }) }), false)
  const wantsGpu = reserving({ GenericResources: [{ DiscreteResourceSpec: { Kind: 'gpu', Value: 1 } }] })
  assert.equal(isFree(wantsGpu, { assignment: { genericResources: [gpu('a'), ssd(4)] } }), true)
  assert.equal(isFree(wantsGpu, { assignment: { genericResources: [gpu('a'), gpu('b')] } }), false)
  const wantsSsd = reserving({ GenericResources: [ssd(2)] })
  assert.equal(isFree(wantsSsd, { assignment: { genericResources: [ssd(2)] } }), true)
  assert.equal(isFree(wantsSsd, { assignment: { genericResources: [ssd(3)] } }), false)
  const alone: TaskSpec = { Placement: { MaxReplicas: 1 } }
  assert.equal(isFree(alone, {}), false)
  assert.equal(isFree(alone, { serviceId: 'another' }), true)
  assert.equal(isFree(alone, { desiredState: TaskState.Shutdown }), true)
})

test('two tasks conflict only over the same host port and protocol', () => {
  const port = { TargetPort: 80, PublishedPort: 80, PublishMode: 'host' }
  const withPort = (more: object) => ({ spec: {}, ports: [{ ...port, ...more }], virtualIPs: [] })
  const service = aService()
  const isFree = (other: object) => {
    const old = aTask(service, { endpoint: withPort({}) })
    const pending = aTask(service, { endpoint: withPort({}), state: TaskState.Pending })
    const desired = { ...pending, status: { ...pending.status, err: 'no suitable node' } }
    return isInTheWayOn(old, desired, aNode(), [old, aTask(service, { endpoint: withPort(other) }), desired])
  }
  assert.equal(isFree({}), false)
  assert.equal(isFree({ Protocol: 'tcp' }), false)
  assert.equal(isFree({ Protocol: 'udp' }), true)
  assert.equal(isFree({ PublishedPort: 81 }), true)
  assert.equal(isFree({ PublishMode: 'ingress' }), true)
})

/** Runs a start-first service with a cluster volume on one of two nodes. No plugin runs, so the volume never moves. */
async function withClusterVolume(AccessMode: { Scope: string; Sharing: string }) {
  const h = new Harness({
    loops: [...orchestratorLoops, createAllocatorLoop, createSchedulerLoop],
    placement: false,
  })
  await h.write((tx) => {
    const spec = { ...csiVolume.spec, AccessMode, Availability: 'active' }
    tx.create('volumes', { id: 'v', spec, info: csiVolume.info })
  })
  const description = { CSIInfo: [{ PluginName: 'csi' }] }
  const build = { release: '0.1.0', clusterVersion: latestClusterVersion }
  const nodes = await h.addNodes(2)
  await h.write((tx) => {
    for (const id of nodes) tx.update('nodes', id, { description, build })
  })
  const Mounts = [{ Type: 'cluster', Source: 'data', Target: '/data' }]
  const TaskTemplate = { ContainerSpec: { Image: 'app:1', Mounts } }
  const UpdateConfig = { Parallelism: 1, Order: 'start-first' }
  const id = await h.createService(replicated('web', 1, { UpdateConfig, TaskTemplate }))
  await h.until('running', () => h.running(id).length === 1)
  const [old] = h.running(id)
  const nodeId = old?.nodeId ?? ''
  const constrain = (...Constraints: string[]) =>
    h.updateService(id, (spec) => ({
      ...spec,
      TaskTemplate: { ...TaskTemplate, Placement: { Constraints } },
    }))
  const isStopped = async () => {
    await h.run(3000)
    await h.stop()
    return !h.live(id).some((task) => task.id === old?.id)
  }
  return { h, nodeId, constrain, isStopped }
}

test('a start-first update or drain stops the old task first if its cluster volume must go to another node', async () => {
  for (const [Scope, Sharing] of [
    ['single', 'none'],
    ['single', 'all'],
    ['multi', 'onewriter'],
  ] as const) {
    const moved = await withClusterVolume({ Scope, Sharing })
    await moved.constrain(`node.id!=${moved.nodeId}`)
    assert.equal(await moved.isStopped(), true, `update with ${Sharing}`)
    const drained = await withClusterVolume({ Scope, Sharing })
    await drained.h.setAvailability(drained.nodeId, 'drain')
    assert.equal(await drained.isStopped(), true, `drain with ${Sharing}`)
  }
})

test('the old task keeps its cluster volume if the new one could not use it anyway', async () => {
  const nowhere = await withClusterVolume({ Scope: 'single', Sharing: 'none' })
  await nowhere.constrain('node.labels.zone==nowhere')
  assert.equal(await nowhere.isStopped(), false)

  const shared = await withClusterVolume({ Scope: 'single', Sharing: 'all' })
  const Mounts = [{ Type: 'cluster', Source: 'data', Target: '/data' }]
  const other = await shared.h.createService(
    replicated('other', 1, { TaskTemplate: { ContainerSpec: { Image: 'a', Mounts } } }),
  )
  await shared.h.until('running', () => shared.h.running(other).length === 1)
  await shared.constrain(`node.id!=${shared.nodeId}`)
  assert.equal(await shared.isStopped(), false)
})
