import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Node, Task } from '../../../../src/model/objects.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { createSchedulerLoop } from '../../../../src/manager/scheduler/scheduler.js'
import { aNetwork, aNode, aService, aTask, newObject } from '../../../lib/fakes/builders.js'
import { startLoop } from './fixture.js'

const service = aService({ id: 's' })

const running = (nodes: readonly Node[], tasks: readonly Task[]) =>
  startLoop(createSchedulerLoop, { nodes, tasks })

const tasksOf = (...ids: string[]) =>
  ids.map((id, at) =>
    aTask({ id, serviceId: service.id, slot: at + 1, spec: service.spec.TaskTemplate ?? {} }),
  )

test("pending tasks get a node and Docker's status message, and their last error is cleared", async () => {
  const [waiting, fresh] = tasksOf('a', 'b')
  if (waiting === undefined || fresh === undefined) throw new Error('no tasks')
  const reported = { ...waiting, status: { ...waiting.status, err: 'no suitable node' } }
  const { env, store, run } = await running([aNode({ id: 'n1' }), aNode({ id: 'n2' })], [reported, fresh])
  await run()
  assert.deepEqual(
    store.view.tasks
      .list()
      .map(({ nodeId }) => nodeId ?? '')
      .toSorted(),
    ['n1', 'n2'],
  )
  assert.deepEqual(store.view.tasks.get('a')?.status, {
    state: TaskState.Assigned,
    timestampMs: env.nowMs(),
    message: 'scheduler assigned task to node',
  })
})

test('a task that finds no node gets its reason once, and is placed when a node joins', async () => {
  const { store, log, run } = await running(
    [aNode({ id: 'n1', spec: { Availability: 'pause' } })],
    tasksOf('a'),
  )
  await run()
  assert.equal(store.view.tasks.get('a')?.status.err, 'no suitable node (1 node not available for new tasks)')
  assert.equal(store.view.tasks.get('a')?.status.state, TaskState.Pending)
  const entries = log.entries.length
  await store.update((tx) => tx.update('nodes', 'n1', { managerAddr: 'x' }))
  await run()
  assert.equal(log.entries.length, entries + 1)
  await store.update((tx) => tx.create('nodes', newObject(aNode({ id: 'n2' }))))
  await run()
  assert.equal(store.view.tasks.get('a')?.nodeId, 'n2')
})

test('a task that is shut down while it waits for a node ends, and its error is cleared', async () => {
  const { env, store, run } = await running([], tasksOf('a', 'b'))
  await run()
  assert.equal(store.view.tasks.get('a')?.status.err, 'no suitable node')
  await store.update((tx) => {
    tx.update('tasks', 'a', { desiredState: TaskState.Shutdown })
    tx.update('tasks', 'b', { desiredState: TaskState.Remove })
  })
  await run(5000)
  const { message } = aTask({ id: 'a' }).status
  const status = { state: TaskState.Shutdown, timestampMs: env.nowMs() - 5000, message }
  assert.deepEqual(store.view.tasks.get('a')?.status, status)
  assert.equal(store.view.tasks.get('b')?.status.state, TaskState.Pending, 'the reaper removes it')
})

test('tasks of a service that waits for another one get no node until it may continue', async () => {
  const waiting = aService({ id: 's', waitsFor: 'waits for db' })
  const { store, run } = await startLoop(createSchedulerLoop, {
    nodes: [aNode({ id: 'n1' })],
    services: [waiting],
    tasks: tasksOf('a'),
  })
  const outcome = () => store.view.tasks.list().map(({ nodeId, status }) => nodeId ?? status.err)
  await run()
  await store.update((tx) => tx.create('tasks', newObject(aTask({ id: 'b', serviceId: 's', slot: 2 }))))
  await run()
  assert.deepEqual(outcome(), ['waits for db', 'waits for db'])
  await store.update((tx) => tx.update('services', 's', { waitsFor: 'waits for queue' }))
  await run()
  assert.deepEqual(outcome(), ['waits for queue', 'waits for queue'])
  await store.update((tx) => tx.update('services', 's', { waitsFor: undefined }))
  await run(100)
  assert.deepEqual(outcome(), ['n1', 'n1'])
})

test('an uncommitted placement keeps its resources when its service starts to wait for a dependency', async () => {
  const spec = { Resources: { Reservations: { NanoCPUs: 4e9 } } }
  const { store, log, run } = await startLoop(createSchedulerLoop, {
    nodes: [aNode({ id: 'n1' })],
    services: [service],
    tasks: [aTask({ id: 'a', serviceId: 's', spec })],
  })
  log.held = true
  const changed = store.update((tx) => tx.update('services', 's', { waitsFor: 'waits for db' }))
  await run()
  log.commit(1)
  await changed
  const created = store.update((tx) => tx.create('tasks', newObject(aTask({ id: 'b', spec }))))
  log.held = false
  log.commit()
  await created
  await run()
  assert.deepEqual(
    store.view.tasks.list().map(({ nodeId }) => nodeId),
    ['n1', undefined],
  )
})

test('a task that is deleted between decision and write is skipped', async () => {
  const { store, log, run } = await running([aNode({ id: 'n1' })], tasksOf('a', 'b'))
  log.held = true
  const removed = store.update((tx) => tx.remove('tasks', 'a'))
  const drained = store.update((tx) => tx.update('tasks', 'b', { desiredState: TaskState.Remove }))
  await run()
  log.held = false
  log.commit()
  await Promise.all([removed, drained])
  await run()
  assert.deepEqual(
    store.view.tasks.list().map(({ id, nodeId }) => [id, nodeId]),
    [['b', undefined]],
  )
})

const onePerNode = {
  serviceId: 's',
  spec: { Placement: { MaxReplicas: 1 }, Resources: { Reservations: {} } },
}

test('a new task gets its node, or a reason, in the entry that creates it', async () => {
  const { store, log, run } = await running([aNode({ id: 'n1' })], [])
  await run()
  const entries = log.entries.length
  const create = (id: string, slot: number) =>
    store.update((tx) => tx.create('tasks', newObject(aTask({ id, slot, ...onePerNode }))))
  await create('a', 1)
  await create('b', 2)
  await run()
  assert.equal(log.entries.length, entries + 2)
  const tasks = store.view.tasks.list()
  assert.deepEqual(
    tasks.map(({ nodeId, status }) => [nodeId, status.state, status.err]),
    [
      ['n1', TaskState.Assigned, undefined],
      [undefined, TaskState.Pending, 'no suitable node (max replicas per node limit exceed)'],
    ],
  )
})

test('a task whose creation fails takes no room on its node', async () => {
  const { store, run } = await running([aNode({ id: 'n1' })], [])
  await run()
  const create = (id: string, fails: boolean) =>
    store.update((tx) => {
      tx.create('tasks', newObject(aTask({ id, ...onePerNode })))
      if (fails) throw new Error('changed my mind')
    })
  await assert.rejects(create('a', true), /changed my mind/)
  await create('b', false)
  assert.equal(store.view.tasks.get('b')?.nodeId, 'n1')
})

test('a node that is drained while a placement is written gets no task', async () => {
  const { store, log, run } = await running([aNode({ id: 'n1' })], tasksOf('a'))
  log.held = true
  const drained = store.update((tx) => tx.update('nodes', 'n1', { spec: { Availability: 'drain' } }))
  await run()
  log.held = false
  log.commit()
  await drained
  await run()
  assert.equal(store.view.tasks.get('a')?.nodeId, undefined)
  assert.match(store.view.tasks.get('a')?.status.err ?? '', /1 node not available/)
})

test('a placement that the log refuses is undone and decided again', async () => {
  // The task needs the whole node, so it would not fit if the refused placement still counted.
  const spec = { Resources: { Reservations: { NanoCPUs: 4e9 } } }
  const { env, store, log, run } = await running([aNode({ id: 'n1' })], [aTask({ id: 'a', spec })])
  log.leads = false
  await run()
  log.leads = true
  await env.advanceAsync(1000)
  await run()
  assert.equal(store.view.tasks.get('a')?.nodeId, 'n1')
})

test('a task that is created during the first pass is not missed', async () => {
  const { store, run } = await running([aNode({ id: 'n1' })], tasksOf('a'))
  await store.update((tx) => tx.create('tasks', newObject(aTask({ id: 'late' }))))
  await store.update((tx) => tx.remove('tasks', 'a'))
  await run()
  assert.deepEqual(
    store.view.tasks.list().map(({ id, nodeId }) => [id, nodeId]),
    [['late', 'n1']],
  )
})

test('a thousand tasks are written in transactions of 200, without waiting for each other', async () => {
  const tasks = Array.from({ length: 1000 }, (_, at) => aTask({ id: `t${at}`, serviceId: 's' }))
  const { store, log, run } = await running([aNode({ id: 'n1' }), aNode({ id: 'n2' })], tasks)
  log.held = true
  const before = log.entries.length
  await run()
  log.commit()
  await run()
  assert.equal(log.entries.length - before, 5)
  assert.equal(store.view.tasks.by('node', 'n1').length, 500)
})

test('a node that has returned gets tasks, although both ends still report the lost link', async () => {
  const { store, run } = await running([aNode({ id: 'n1' }), aNode({ id: 'n2' })], [])
  const lost = (peerId: string) => ({ addr: '', faults: [{ peerId, text: 'packets get lost' }] })
  await store.update((tx) => {
    const status = { state: 'ready', message: '', addr: '', sinceMs: tx.clusterMs } as const
    tx.update('nodes', 'n1', { dataPath: lost('n2') })
    tx.update('nodes', 'n2', { dataPath: lost('n1'), status })
    tx.create('networks', newObject(aNetwork({ id: 'net', driverState: { name: 'overlay', options: {} } })))
  })
  const nodesOfNew = async (serviceId: string) => {
    const networks = [{ networkId: 'net', addresses: [], aliases: [] }]
    await store.update((tx) => {
      for (const slot of [1, 2])
        tx.create('tasks', newObject(aTask({ id: `${serviceId}${slot}`, serviceId, slot, networks })))
    })
    await run()
    return new Set(store.view.tasks.by('service', serviceId).map(({ nodeId }) => nodeId))
  }
  assert.deepEqual(await nodesOfNew('early'), new Set(['n1', 'n2']))
  await run(61_000)
  assert.deepEqual(await nodesOfNew('late'), new Set(['n1']), 'the reports have lasted')
})
