import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Service } from '../../../../src/model/objects.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { createRebalancerLoop } from '../../../../src/manager/scheduler/index.js'
import type { Store } from '../../../../src/store/store.js'
import { aNode, aService, newObject } from '../../../lib/fakes/builders.js'
import { runningTask, startLoop } from './fixture.js'

const minuteMs = 60_000

function web(fields: Partial<Service> = {}, labels: Readonly<Record<string, string>> = {}): Service {
  const { spec } = aService({ id: 'web' })
  const Mode = { Replicated: { Replicas: 4 } }
  return aService({ id: 'web', spec: { ...spec, Labels: labels, Mode }, ...fields })
}

/** Starts the rebalancer with four tasks on one of two nodes. */
function uneven(service: Service) {
  return startLoop(createRebalancerLoop, {
    nodes: [aNode({ id: 'n1' }), aNode({ id: 'n2' })],
    services: [service],
    tasks: ['a', 'b', 'c', 'd'].map((id, at) => runningTask(id, 'n1', { slot: at + 1 })),
  })
}

const moves = (store: Store) =>
  store.view.tasks.list().flatMap(({ requested }) => requested?.moveTo?.nodeId ?? [])

/** Stops a moved task once its successor runs, as the orchestrator does. */
async function finishMove(store: Store): Promise<void> {
  const task = store.view.tasks.list().find(({ requested }) => requested?.moveTo !== undefined)
  if (task?.requested?.moveTo === undefined) throw new Error('no task is on the move')
  const { id, slot } = task
  const { moveTo } = task.requested
  await store.update((tx) => {
    tx.create('tasks', newObject(runningTask(`${id}2`, moveTo.nodeId, { slot })))
    tx.remove('tasks', id)
  })
}

test('a rebalancing that was requested before a change of leader begins, and ends when the load is even', async () => {
  const { store, run } = await uneven(web({ rebalanceRequestedMs: 1 }))
  await run()
  assert.deepEqual(moves(store), ['n2'])
  await finishMove(store)
  await run()
  assert.deepEqual(moves(store), ['n2'], 'one at a time')
  await finishMove(store)
  await run()
  assert.deepEqual(moves(store), [])
  await run(100)
  assert.equal(store.view.services.get('web')?.rebalanceRequestedMs, undefined)
})

test('a service is rebalanced automatically only with the label, and only after the nodes have settled', async () => {
  for (const [mode, expected] of [
    ['auto', ['n2']],
    ['off', []],
  ] as const) {
    const { store, run } = await uneven(web({}, { 'skep.rebalance': mode }))
    await run(29_000)
    assert.deepEqual(moves(store), [])
    await run(1000)
    assert.deepEqual(moves(store), expected)
  }
})

test('a flapping node gets no task until it has settled, even if it runs the service', async () => {
  const { store, run } = await uneven(web({}, { 'skep.rebalance': 'auto' }))
  await run(30_000)
  for (const state of ['disconnected', 'ready'] as const)
    await store.update((tx) =>
      tx.update('nodes', 'n2', { status: { state, message: '', addr: '', sinceMs: tx.clusterMs } }),
    )
  await finishMove(store)
  await run()
  await run(29_000)
  assert.deepEqual(moves(store), [])
  await run(6000)
  assert.deepEqual(moves(store), ['n2'])
})

test('a request waits for an update, and expires after ten minutes', async () => {
  const updating = { updateStatus: { state: 'updating', message: '' } } as const
  const request = (store: Store) =>
    store.update((tx) => tx.update('services', 'web', { rebalanceRequestedMs: tx.nowMs }))
  const { store, run } = await uneven(web(updating))
  await request(store)
  await run(minuteMs)
  assert.deepEqual(moves(store), [])
  await store.update((tx) => tx.update('services', 'web', { updateStatus: undefined }))
  await run(5000)
  assert.deepEqual(moves(store), ['n2'])

  const other = await uneven(web(updating))
  await request(other.store)
  await other.run(9 * minuteMs)
  assert.notEqual(other.store.view.services.get('web')?.rebalanceRequestedMs, undefined)
  await other.run(2 * minuteMs)
  assert.equal(other.store.view.services.get('web')?.rebalanceRequestedMs, undefined)
})

test('a request for a service that cannot move ends at once', async () => {
  const { store, run } = await uneven(
    web({ rebalanceRequestedMs: 1 }, { 'skep.placement.strategy': 'binpack' }),
  )
  await run()
  assert.deepEqual(moves(store), [])
  assert.equal(store.view.services.get('web')?.rebalanceRequestedMs, undefined)
})

test('a move ends if its new task fails, and the service is not rebalanced for ten minutes', async () => {
  const { store, run } = await uneven(web({}, { 'skep.rebalance': 'auto' }))
  await run(30_000)
  const moving = store.view.tasks.list().find(({ requested }) => requested?.moveTo !== undefined)
  const status = { state: TaskState.Failed, timestampMs: 0, message: 'failed' }
  await store.update((tx) => {
    tx.create(
      'tasks',
      newObject(
        runningTask('new', 'n2', { slot: moving?.slot ?? 0, status, desiredState: TaskState.Shutdown }),
      ),
    )
  })
  await run()
  assert.deepEqual(moves(store), [])
  await run(9 * minuteMs)
  assert.deepEqual(moves(store), [])
  await run(minuteMs)
  assert.deepEqual(moves(store), ['n2'])
})

test('a move ends after ten minutes, and so does its request', async () => {
  const { store, run } = await uneven(web({ rebalanceRequestedMs: 1 }))
  await run(10 * minuteMs - 1000)
  assert.deepEqual(moves(store), ['n2'])
  await run(1000)
  assert.deepEqual(moves(store), [])
  assert.equal(store.view.services.get('web')?.rebalanceRequestedMs, undefined)
})

test('four services move at the same time, and the others follow', async () => {
  const asked = web({ rebalanceRequestedMs: 1 })
  const services = Array.from({ length: 6 }, (_, at) =>
    aService({ ...asked, id: `s${at}`, spec: { ...asked.spec, Name: `s${at}` } }),
  )
  const { store, run } = await startLoop(createRebalancerLoop, {
    nodes: [aNode({ id: 'n1' }), aNode({ id: 'n2' })],
    services,
    tasks: services.flatMap(({ id }) =>
      [1, 2, 3, 4].map((slot) => runningTask(`${id}.${slot}`, 'n1', { serviceId: id, slot })),
    ),
  })
  await run()
  assert.equal(moves(store).length, 4)
  const done = store.view.tasks.list().find(({ requested }) => requested?.moveTo !== undefined)
  await store.update((tx) =>
    tx.update('tasks', done?.id ?? '', { requested: { moveTo: undefined }, nodeId: 'n2' }),
  )
  await run(5000)
  assert.equal(moves(store).length, 4)
})

test('a task that fails during its move lets the next move begin', async () => {
  const { store, run } = await uneven(web({ rebalanceRequestedMs: 1 }))
  await run()
  const moving = store.view.tasks.list().find(({ requested }) => requested?.moveTo !== undefined)
  const status = { state: TaskState.Failed, timestampMs: 0, message: 'failed' }
  await store.update((tx) => {
    tx.update('tasks', moving?.id ?? '', { status, desiredState: TaskState.Shutdown })
    tx.create('tasks', newObject(runningTask('new', 'n1', { slot: moving?.slot ?? 0 })))
  })
  await run()
  const next = store.view.tasks
    .list()
    .filter(({ requested, id }) => requested?.moveTo !== undefined && id !== moving?.id)
  assert.equal(next.length, 1)
})
