import assert from 'node:assert/strict'
import { test } from 'node:test'
import { NodeCsi } from '../../../../src/features/csi/worker/node-csi.js'
import type { AssignedTask } from '../../../../src/model/tasks/assigned-task.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { csiCalls } from '../../../../src/features/csi/calls.js'
import { csiVolume, FakeCsiPlugin } from '../../../lib/fakes/fake-csi-plugin.js'
import { assignment, Fixture } from '../../worker/agent/fixture.js'
import { aCallContext } from '../../../lib/fakes/calls.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const attached = { clusterVolumes: { attached: [{ ...csiVolume, publishContext: {} }] } }
const mountCalls = ['NodeStageVolume', 'NodePublishVolume']
const unmountCalls = ['NodeUnpublishVolume', 'NodeUnstageVolume']

async function setUp() {
  const plugin = new FakeCsiPlugin()
  const env = new SimulatedEnv(1)
  const csi = new NodeCsi(env, () => Promise.resolve([plugin]))
  const f = new Fixture({ parts: [{ calls: () => [], clusterVolumes: csi }] }, env)
  const manager = await f.open()
  let set = 1
  const assign = (fields: Partial<Omit<AssignedTask, 'networks'>>) => {
    const change = assignment('t', {
      assignment: { volumes: [{ id: 'v', source: 'data', target: '/data' }] },
      ...fields,
    })
    manager.assign('incremental', set, ++set, [change])
    return f.run(200)
  }
  const status = () => manager.of('status').at(-1)?.updates.at(-1)?.status
  const unmount = async () => {
    const handler = csi
      .handlers((...args) => f.agent.requireUnused(...args))
      .find(({ call }) => call === csiCalls.unmount)
    await handler?.run(csiVolume, aCallContext())
  }
  return { plugin, f, manager, assign, status, unmount }
}

test('a node reports its CSI plugins', async () => {
  const { manager } = await setUp()
  const { description } = manager.of('description').at(-1) ?? manager.of('hello')[0] ?? {}
  assert.deepEqual(description?.CSIInfo, [{ PluginName: 'csi:latest', NodeID: 'machine-1' }])
})

test('a task waits for its volume, shows the errors of the plugin, and starts once it is mounted', async () => {
  const { plugin, f, assign, status } = await setUp()
  await assign({})
  await assign({ clusterVolumes: { error: 'no free slot' } })
  assert.equal(status()?.err, 'no free slot')
  assert.deepEqual(plugin.calls, [])
  plugin.faults.set('NodeStageVolume', 'bad superblock')
  await assign(attached)
  assert.equal(status()?.err, 'cannot mount cluster volume data: bad superblock')
  assert.equal(f.engine.containers.size, 0)
  plugin.faults.clear()
  await f.run(10_000)
  assert.equal(status()?.state, TaskState.Running)
  assert.equal(status()?.err, undefined)
})

test('a node refuses to unmount a volume until its task has stopped', async () => {
  const { plugin, assign, unmount } = await setUp()
  await assign(attached)
  await assert.rejects(unmount(), /task t has not stopped yet/)
  await assign({ desiredState: TaskState.Shutdown })
  plugin.calls.length = 0
  await unmount()
  assert.deepEqual(plugin.calls, unmountCalls)
})

test('an unmount waits for the mount of a task that was stopped meanwhile', async () => {
  const { plugin, f, assign, status, unmount } = await setUp()
  let finishMount = (): void => undefined
  plugin.faults.set('NodeStageVolume', new Promise((resolve) => (finishMount = resolve)))
  await assign(attached)
  await assign({ ...attached, desiredState: TaskState.Shutdown })
  assert.equal(status()?.state, TaskState.Shutdown)
  const unmounted = unmount()
  await f.run(1000)
  finishMount()
  await unmounted
  assert.deepEqual(plugin.calls, [...mountCalls, ...unmountCalls])
})

test('a node that leaves unmounts its volumes, even if an earlier process has mounted them', async () => {
  const { plugin, f, assign } = await setUp()
  await assign({ ...attached, status: { state: TaskState.Complete, timestampMs: 0, message: '' } })
  const left = f.agent.leave()
  await f.run(20_000)
  await left
  assert.deepEqual(plugin.calls, unmountCalls)
})

test("a task waits until another service's task with its volume is removed, as after a long partition", async () => {
  const { f, manager, assign } = await setUp()
  f.engine.behaviours.set('stubborn', { removeFailures: 2 })
  await assign({ ...attached, spec: { ContainerSpec: { Image: 'stubborn' } } })
  const volumes = [{ id: 'v', source: 'data', target: '/data' }]
  const serviceAnnotations = { name: 'other', labels: {} }
  manager.assign('complete', 0, 9, [
    assignment('next', { assignment: { volumes }, serviceAnnotations, ...attached }),
  ])
  const states = () => ['t', 'next'].map((id) => f.engine.stateOf(id))
  await f.run(500)
  assert.deepEqual(states(), ['running', undefined])
  await f.run(10_000)
  assert.deepEqual(states(), [undefined, 'running'])
})

test('a node that leaves unmounts its volumes, even if it must remove a container by force', async () => {
  const { plugin, f, assign } = await setUp()
  f.engine.behaviours.set('slow', { stopMs: 60_000, removeMs: 60_000 })
  await assign({ ...attached, spec: { ContainerSpec: { Image: 'slow' } } })
  plugin.calls.length = 0
  const left = f.agent.leave()
  await f.run(30_000)
  await left
  assert.equal(f.engine.containers.size, 0)
  assert.deepEqual(plugin.calls, unmountCalls)
})
