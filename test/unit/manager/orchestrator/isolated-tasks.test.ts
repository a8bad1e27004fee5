import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createAllocatorLoop } from '../../../../src/manager/allocator/allocator.js'
import { orchestratorLoops } from '../../../../src/manager/orchestrator-loops.js'
import type { ServiceSpec, UpdateConfig } from '../../../../src/model/spec/index.js'
import { createSchedulerLoop } from '../../../../src/manager/scheduler/index.js'
import { Harness, replicated } from '../../../sim/orchestrator/harness.js'

/** A service on two nodes without a data path. Tasks take a second to start. */
async function deployed(
  UpdateConfig: UpdateConfig,
  spec: ServiceSpec = replicated('web', 4),
  h = new Harness(),
) {
  const [a = '', b = ''] = await h.addNodes(2)
  h.behaviours.set('app:1', { startMs: 1000, stopMs: 200 })
  const id = await h.createService({ ...spec, UpdateConfig })
  await h.until('all running', () => h.running(id).length === (spec.Mode?.Replicated?.Replicas ?? 2))
  const first = new Set(h.tasks(id).map((task) => task.id))
  return {
    h,
    id,
    a,
    b,
    /** Simulates a restarted skepd that gains a data path and reports its running containers as isolated. */
    connect: async (nodeId: string, problem?: string) => {
      await h.updateNode(nodeId, { dataPath: { addr: '', ...(problem !== undefined && { problem }) } })
      const reported = h.store.update((tx) => {
        for (const { id: taskId, status } of tx.tasks.by('node', nodeId))
          tx.update('tasks', taskId, { status: { ...status, isolated: true } })
      })
      await h.run(10)
      await reported
    },
    old: (nodeId?: string) =>
      h.running(id).filter((task) => first.has(task.id) && (nodeId ?? task.nodeId) === task.nodeId),
    made: () => h.tasks(id).length - first.size,
  }
}

test('the tasks of a node that gains a data path are replaced once, one after the other', async () => {
  const { h, id, a, b, connect, old, made } = await deployed({ Parallelism: 1 })
  const there = old(a).length
  await connect(a)
  await h.watch(
    'replaced',
    () => old(a).length === 0 && h.running(id).length === 4,
    () => assert.ok(h.running(id).length >= 3, h.describe()),
  )
  await h.run(60_000)
  assert.deepEqual([made(), old(b).length], [there, 4 - there], 'the other node has no data path')
  assert.equal(h.service(id).updateStatus, undefined)
  await connect(b)
  await h.until('all replaced', () => old().length === 0 && h.running(id).length === 4)
  await h.run(60_000)
  assert.equal(made(), 4)
  assert.deepEqual(h.violations, [])
  await h.stop()
})

test("half of a service's replicas keep running, even if its update settings replace all at once", async () => {
  const { h, id, a, b, connect, old } = await deployed({ Parallelism: 0 })
  await Promise.all([connect(a), connect(b)])
  await h.watch(
    'replaced',
    () => old().length === 0 && h.running(id).length === 4,
    () => assert.ok(h.running(id).length >= 2, h.describe()),
  )
  await h.stop()
})

test('start-first and global services never lose a replica', async () => {
  for (const spec of [replicated('web', 4), { ...replicated('web', 4), Mode: { Global: {} } }]) {
    const { h, id, a, b, connect, old } = await deployed({ Parallelism: 1, Order: 'start-first' }, spec)
    const all = h.running(id).length
    await Promise.all([connect(a), connect(b)])
    await h.watch(
      'replaced',
      () => old().length === 0,
      () => assert.ok(h.running(id).length >= all, h.describe()),
    )
    await h.until('tidy', () => h.live(id).length === all)
    await h.stop()
  }
})

test('another leader continues with the slot that is being replaced', async () => {
  const { h, id, a, b, connect, old, made } = await deployed({ Parallelism: 1 })
  await Promise.all([connect(a), connect(b)])
  await h.watch(
    'replaced',
    () => old().length === 0 && h.running(id).length === 4,
    async () => {
      assert.ok(h.running(id).length >= 3, h.describe())
      if (h.env.randomInt(30) === 0) await h.changeLeader()
    },
  )
  assert.equal(made(), 4)
  await h.stop()
})

test('isolated tasks keep running while their node cannot run new ones with their networks', async () => {
  const { h, a, connect, old, made } = await deployed({ Parallelism: 1 })
  const there = old(a).length
  await h.setAvailability(a, 'pause')
  await connect(a, 'skepd runs without root')
  await h.run(10_000)
  await h.updateNode(a, { dataPath: { addr: '' } })
  await h.run(10_000)
  assert.equal(made(), 0)
  await h.setAvailability(a, 'active')
  await h.until('replaced', () => old(a).length === 0)
  assert.equal(made(), there)
  await h.stop()
})

test('an old task stops first if its successor needs its host port', async () => {
  const port = { TargetPort: 80, PublishedPort: 80, PublishMode: 'host' }
  const spec = { ...replicated('web', 2), EndpointSpec: { Ports: [port] } }
  const loops = [...orchestratorLoops, createAllocatorLoop, createSchedulerLoop]
  const h = new Harness({ loops, placement: false })
  const { id, a, b, connect, old } = await deployed({ Parallelism: 1, Order: 'start-first' }, spec, h)
  await connect(a)
  await connect(b)
  await h.until('replaced', () => old().length === 0 && h.running(id).length === 2)
  await h.stop()
})
