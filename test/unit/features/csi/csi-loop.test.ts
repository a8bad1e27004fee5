import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { createCsiLoop } from '../../../../src/features/csi/manager/csi-loop.js'
import { buildVolumeAssignment } from '../../../../src/manager/dispatcher/assignment-set.js'
import { markReclaimed, markReleased } from '../../../../src/model/volumes/cluster-volumes.js'
import type { Volume, VolumePublishStatus } from '../../../../src/model/objects.js'
import type { Patch } from '../../../../src/store/action.js'
import { markVolumesUnconfirmed } from '../../../../src/manager/policy/cluster-volumes.js'
import { LoopRunner } from '../../../../src/manager/loop/loop.js'
import { NodeCsi } from '../../../../src/features/csi/worker/node-csi.js'
import { aNode, aTask, newObject } from '../../../lib/fakes/builders.js'
import { eventually } from '../../../lib/eventually.js'
import { csiVolume, FakeCsiPlugin } from '../../../lib/fakes/fake-csi-plugin.js'
import { instantStore } from '../../../lib/fakes/instant-store.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { calleeServing, unreachableCallee } from '../../../lib/fakes/calls.js'

const on = (nodeId: string, state: VolumePublishStatus['state']): VolumePublishStatus => ({
  nodeId,
  pluginNodeId: `machine-${nodeId}`,
  state,
  publishContext: {},
})

/** Node a leads and has the plugin. Node `silent` cannot be reached. Time passes only during `until`. */
async function setUp(t: TestContext) {
  const env = new SimulatedEnv()
  const store = instantStore(env)
  const plugin = new FakeCsiPlugin()
  const handlers = new NodeCsi(env, () => Promise.resolve([plugin])).handlers(() => Promise.resolve())
  const getCallee = (nodeId: string) =>
    nodeId === 'a' ? calleeServing('a', handlers, env) : unreachableCallee(nodeId, 'no session')
  const leader = new LoopRunner(env, store, [createCsiLoop({ ownNodeId: 'a', getCallee })])
  t.after(() => leader.stop())
  const times = { createdAtMs: 0, updatedAtMs: 0 }
  await store.update((tx) => {
    for (const id of ['a', 'silent'])
      tx.create('nodes', newObject(aNode({ id, description: { Hostname: id } })))
    tx.create('secrets', { ...times, id: 's', spec: { Name: 's', Data: btoa('hush') } })
    const spec = { ...csiVolume.spec, Secrets: [{ Key: 'token', Secret: 's' }] }
    tx.create('volumes', { ...times, id: 'v', spec, info: csiVolume.info })
  })
  const volume = () => store.view.volumes.get('v')
  const change = (patch: Patch<Volume>) => store.update((tx) => void tx.update('volumes', 'v', patch))
  const until = (isTrue: () => boolean) =>
    eventually(isTrue.toString(), async () => {
      if (!isTrue()) await env.advanceAsync(1000)
      return isTrue()
    })
  const states = () =>
    volume()
      ?.publishStatus?.map(({ nodeId, state }) => `${nodeId} ${state}`)
      .sort()
      .join()
  return { env, store, plugin, leader, volume, change, until, states }
}

test('the leader creates, attaches, releases and deletes a volume, and keeps each error until a retry works', async (t) => {
  const { store, plugin, leader, volume, change, until, states } = await setUp(t)
  leader.start()
  plugin.faults.set('CreateVolume', 'quota exceeded').set('ControllerPublishVolume', 'no free slot')
  await change({ info: undefined })
  await until(() => volume()?.error === 'a: quota exceeded')
  plugin.faults.delete('CreateVolume')
  await until(() => volume()?.info !== undefined)
  assert.equal(volume()?.error, undefined)

  const task = aTask({
    id: 't',
    nodeId: 'a',
    assignment: { volumes: [{ id: 'v', source: 'data', target: '/data' }] },
  })
  const assigned = () => buildVolumeAssignment(store.view, task)
  await change({ publishStatus: [on('a', 'pending-publish')] })
  await until(() => assigned() !== undefined)
  assert.deepEqual(assigned(), { error: 'cannot attach cluster volume data: a: no free slot' })
  plugin.faults.clear()
  await until(() => states() === 'a published')
  const parts = { secrets: { token: 'hush' }, publishContext: { device: '/dev/sdb' } }
  assert.deepEqual(assigned(), { attached: [{ ...csiVolume, spec: volume()?.spec, ...parts }] })

  plugin.calls.length = 0
  await change({ publishStatus: [on('a', 'pending-node-unpublish')], pendingDelete: true })
  await until(() => volume() === undefined)
  assert.deepEqual(plugin.calls, [
    'NodeUnpublishVolume',
    'NodeUnstageVolume',
    'ControllerUnpublishVolume',
    'DeleteVolume',
  ])
})

test('a silent node keeps the volume until it is removed, and does not block other nodes', async (t) => {
  const { env, store, plugin, leader, volume, change, until, states } = await setUp(t)
  leader.start()
  await change({ publishStatus: [on('silent', 'pending-node-unpublish'), on('a', 'pending-publish')] })
  await until(() => states() === 'a published,silent pending-node-unpublish')
  await env.advanceAsync(120_000)
  assert.deepEqual(plugin.calls, ['ControllerPublishVolume'])
  assert.ok(volume()?.publishStatus?.some(({ error }) => error === 'silent cannot be reached: no session'))
  await store.update((tx) => tx.remove('nodes', 'silent'))
  await until(() => states() === 'a published')
  assert.match(JSON.stringify(plugin.requests.get('ControllerUnpublishVolume')), /"nodeId":"machine-silent"/)
})

test('an unmount does not count if a task has used the volume since', async (t) => {
  const { plugin, leader, change, until, states } = await setUp(t)
  leader.start()
  let finishUnmount = (): void => undefined
  plugin.faults.set('NodeUnstageVolume', new Promise((resolve) => (finishUnmount = resolve)))
  const status = on('a', 'pending-node-unpublish')
  await change({ publishStatus: [status] })
  await until(() => plugin.calls.includes('NodeUnstageVolume'))
  await change({ publishStatus: [markReleased(markReclaimed(status))] })
  finishUnmount()
  await until(() => states() === '')
  assert.equal(plugin.calls.filter((name) => name === 'NodeUnpublishVolume').length, 2)
})

test('a new leader waits until the calls of the former one have ended', async (t) => {
  const { env, plugin, leader, change, until } = await setUp(t)
  await change({ publishStatus: [on('a', 'pending-controller-unpublish')] })
  const startMs = env.monotonicMs()
  leader.start()
  await until(() => plugin.calls.length > 0)
  assert.ok(env.monotonicMs() - startMs > 15_000)
})

test('a plugin that hangs causes an error', async (t) => {
  const { env, plugin, leader, volume, change, until } = await setUp(t)
  leader.start()
  plugin.faults.set('CreateVolume', new Promise(() => undefined))
  await change({ info: undefined })
  await until(() => plugin.calls.length > 0)
  await env.advanceAsync(15_000)
  await until(() => volume()?.error !== undefined)
  assert.equal(volume()?.error, 'plugin csi did not create it in 15 s')
})

for (const state of ['ready', 'down'] as const) {
  test(`a removed node keeps the volume while it ends its containers, unless it was down: ${state}`, async (t) => {
    const { env, store, leader, change, until, states } = await setUp(t)
    leader.start()
    await store.update(
      (tx) => void tx.update('nodes', 'silent', { status: { state, message: '', addr: '' } }),
    )
    await store.update((tx) => tx.remove('nodes', 'silent'))
    await change({ publishStatus: [on('silent', 'pending-node-unpublish')] })
    await env.advanceAsync(state === 'ready' ? 25_000 : 1000)
    assert.equal(states() === 'silent pending-node-unpublish', state === 'ready')
    await env.advanceAsync(5000)
    await until(() => states() === '')
  })
}

test('a new leader also lets a removed node end its containers', async (t) => {
  const { env, store, leader, change, until, states } = await setUp(t)
  await store.update((tx) => tx.remove('nodes', 'silent'))
  await change({ publishStatus: [on('silent', 'pending-node-unpublish')] })
  leader.start()
  await env.advanceAsync(25_000)
  assert.equal(states(), 'silent pending-node-unpublish')
  await env.advanceAsync(5000)
  await until(() => states() === '')
})

test('after a restore on another machine, the old machine loses the volume before the new one gets it', async (t) => {
  const { store, plugin, leader, volume, change, until } = await setUp(t)
  const task = aTask({
    id: 't',
    nodeId: 'a',
    assignment: { volumes: [{ id: 'v', source: 'data', target: '/data' }] },
  })
  await store.update((tx) => tx.create('tasks', newObject(task)))
  await change({ publishStatus: [on('a', 'published')] })
  await store.update((tx) => markVolumesUnconfirmed(tx, false))
  leader.start()
  await until(() => volume()?.unconfirmed?.some(({ error }) => error !== undefined) === true)
  assert.match(JSON.stringify(buildVolumeAssignment(store.view, task)), /data may be in use on silent/)
  assert.deepEqual(plugin.calls, [])
  await store.update((tx) => tx.remove('nodes', 'silent'))
  await until(() => volume()?.unconfirmed === undefined)
  assert.deepEqual(plugin.calls, ['ControllerUnpublishVolume', 'ControllerPublishVolume'])
  const nodeIds = plugin.calls.map((call) => (plugin.requests.get(call) as { nodeId: string }).nodeId)
  assert.deepEqual(nodeIds, ['machine-a', 'machine-1'])
})

test('a node cannot have a volume detached from another one by reporting its ID', async (t) => {
  const { plugin, leader, volume, change, until } = await setUp(t)
  await change({ unconfirmed: [{ nodeId: 'a' }, { nodeId: 'silent', pluginNodeId: 'machine-1' }] })
  leader.start()
  await until(() => volume()?.unconfirmed?.length === 1)
  assert.deepEqual(plugin.calls, ['NodeUnpublishVolume', 'NodeUnstageVolume'])
})
