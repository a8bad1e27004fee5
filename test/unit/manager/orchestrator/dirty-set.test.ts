import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Service, UpdateStatus } from '../../../../src/model/objects.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { DirtySet } from '../../../../src/manager/orchestrator/dirty-set.js'
import type { Patch } from '../../../../src/store/action.js'
import type { Tx } from '../../../../src/store/store.js'
import { newObject } from '../../../lib/fakes/builders.js'
import { memoryStore } from '../../../lib/fakes/memory-log.js'
import { manualContext } from '../../../lib/fakes/manual-loop.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { aNode, aService, aTask } from './builders.js'

const { Ready, Starting, Running, Failed, Shutdown, Remove } = TaskState
const status = (state: TaskState, more = {}) => ({ status: { state, timestampMs: 0, message: '', ...more } })
const update = (state: UpdateStatus['state']): Partial<Service> => ({ updateStatus: { state, message: '' } })

const web = aService({ Name: 'web' }, { id: 'web' })
const agent = aService({ Name: 'agent', Mode: { Global: {} } }, { id: 'agent' })
const first = aTask(web, { id: 'first', slot: 1 })
const second = aTask(web, { id: 'second', slot: 2, state: Starting })

/** Applies the changes, and returns the services and slots that the last one marks as dirty. */
async function marksAfter(...changes: readonly ((tx: Tx) => void)[]): Promise<readonly string[]> {
  const { store } = memoryStore(new SimulatedEnv())
  const marks = new DirtySet(manualContext(store.env, store), new Map())
  store.watch((commit) => {
    for (const change of commit.changes) marks.note(change)
  })
  await store.update((tx) => {
    for (const node of [aNode('node1'), aNode('drained', { spec: { Availability: 'drain' } })])
      tx.create('nodes', newObject(node))
    for (const service of [web, agent]) tx.create('services', newObject(service))
    const onNode = aTask(agent, { id: 'agent', slot: 0 })
    for (const task of [first, second, onNode]) tx.create('tasks', newObject(task))
  })
  for (const change of changes) {
    marks.services.take()
    marks.slots.take()
    await store.update(change)
  }
  assert.equal(marks.isEmpty, marks.services.size + marks.slots.size === 0)
  return [...marks.services, ...marks.slots].sort()
}

test('a service is marked when its spec, update status or dependencies change', async () => {
  const change = (patch: Patch<Service>) => (tx: Tx) => void tx.update('services', 'web', patch)
  assert.deepEqual(await marksAfter(change({ spec: { ...web.spec } })), ['web'])
  assert.deepEqual(await marksAfter(change({ specVersion: 1 })), ['web'])
  assert.deepEqual(await marksAfter(change({ endpoint: { spec: {}, ports: [], virtualIPs: [] } })), [])
  assert.deepEqual(await marksAfter(change(update('updating'))), ['web'])
  assert.deepEqual(await marksAfter(change(update('completed'))), [])
  assert.deepEqual(await marksAfter(change(update('completed')), change({ updateStatus: undefined })), [
    'web',
  ])
  assert.deepEqual(await marksAfter(change(update('paused'))), ['web'])
  assert.deepEqual(await marksAfter(change(update('paused')), change(update('paused'))), [])
  assert.deepEqual(await marksAfter(change({ waitsFor: 'db' })), ['web'])
  assert.deepEqual(await marksAfter(change({ waitsFor: 'db' }), change({ waitsFor: undefined })), ['web'])
  assert.deepEqual(await marksAfter((tx) => tx.remove('services', 'web')), ['web'])
})

test('a slot is marked when one of its tasks ends or must stop, not for every report', async () => {
  const change = (patch: object) => (tx: Tx) => void tx.update('tasks', 'first', patch)
  assert.deepEqual(await marksAfter(change(status(Running, { message: 'healthy' }))), [])
  assert.deepEqual(await marksAfter(change(status(Failed))), ['web/slot/1'])
  assert.deepEqual(await marksAfter(change(status(Failed)), change(status(Failed, { err: 'exit 1' }))), [])
  assert.deepEqual(await marksAfter(change({ desiredState: Shutdown })), ['web/slot/1'])
  assert.deepEqual(await marksAfter(change({ desiredState: Remove })), [])
  const start = (tx: Tx) => void tx.update('tasks', 'second', status(Running))
  assert.deepEqual(await marksAfter(start), [])
  const older = aTask(web, { id: 'older', slot: 2 })
  assert.deepEqual(await marksAfter((tx) => tx.create('tasks', newObject(older)), start), ['web/slot/2'])
})

test('a new task marks its slot if it waits to start, or is on a node that it must leave', async () => {
  const create = (more: object) => (tx: Tx) => tx.create('tasks', newObject(aTask(web, { slot: 3, ...more })))
  assert.deepEqual(await marksAfter(create({})), [])
  assert.deepEqual(await marksAfter(create({ desiredState: Ready })), ['web/slot/3'])
  assert.deepEqual(await marksAfter(create({ nodeId: 'drained' })), ['web/slot/3'])
  const slotId = (nodeId: string) => (tx: Tx) => void tx.update('tasks', 'second', { nodeId })
  assert.deepEqual(await marksAfter(slotId('drained')), ['web/slot/2'])
})

test('a deleted task is replaced if it was meant to run; otherwise its successor may start', async () => {
  const remove = (tx: Tx) => tx.remove('tasks', 'first')
  const change = (patch: object) => (tx: Tx) => void tx.update('tasks', 'first', patch)
  assert.deepEqual(await marksAfter(remove), ['web'])
  assert.deepEqual(await marksAfter(change({ desiredState: Shutdown }), remove), ['web/slot/1'])
  assert.deepEqual(await marksAfter(change({ desiredState: Shutdown, ...status(Shutdown) }), remove), [])
})

test('a move marks the service, and a cancelled move marks the slot', async () => {
  const change = (patch: object) => (tx: Tx) => void tx.update('tasks', 'first', patch)
  const move = change({ requested: { moveTo: { nodeId: 'other', sinceMs: 0 } } })
  assert.deepEqual(await marksAfter(move), ['web'])
  assert.deepEqual(await marksAfter(move, change({ requested: { moveTo: undefined } })), ['web/slot/1'])
  assert.deepEqual(await marksAfter(change(status(Running, { isolated: true }))), ['web'])
})

test('a node change marks its tasks and the global services', async () => {
  const node = aNode('node1')
  const change = (patch: object) => (tx: Tx) => void tx.update('nodes', 'node1', patch)
  const availability = (Availability: string) => change({ spec: { Availability } })
  const slots = ['agent/node/node1', 'web/slot/1', 'web/slot/2']
  assert.deepEqual(await marksAfter(change({ status: { ...node.status, message: 'new' } })), [])
  assert.deepEqual(await marksAfter(change({ spec: { ...node.spec, Labels: { zone: 'a' } } })), [
    'agent/node/node1',
  ])
  assert.deepEqual(await marksAfter(change({ status: { ...node.status, state: 'down' } })), slots)
  assert.deepEqual(await marksAfter(availability('drain')), [
    'agent',
    ...slots.slice(0, 1),
    'web',
    ...slots.slice(1),
  ])
  assert.deepEqual(await marksAfter(availability('pause')), ['agent/node/node1'])
  assert.deepEqual(await marksAfter(availability('pause'), availability('active')), [
    'agent',
    'agent/node/node1',
  ])
  assert.deepEqual(await marksAfter((tx) => tx.create('nodes', newObject(aNode('node2')))), [
    'agent/node/node2',
  ])
})

test('services with isolated tasks are marked when their node joins the data path', async () => {
  const isolate = (tx: Tx) => void tx.update('tasks', 'first', status(Running, { isolated: true }))
  const connect = (tx: Tx) => void tx.update('nodes', 'node1', { dataPath: { addr: '' } })
  assert.deepEqual(await marksAfter(connect), [])
  assert.deepEqual(await marksAfter(isolate, connect), ['web'])
})

test('the run time of an ended task is measured from its RUNNING report to its last report', async () => {
  const { store } = memoryStore(new SimulatedEnv())
  const marks = new DirtySet(manualContext(store.env, store), new Map())
  const at = (state: TaskState, timestampMs: number, atMs: number) => ({
    ...first,
    status: { state, timestampMs, applied: { atMs }, message: '' },
  })
  const note = (after: typeof first) => {
    marks.note({ table: 'tasks', id: 'first', before: at(Running, 1000, 5000), after })
    return marks.ranMs(after)
  }
  assert.equal(note(at(Failed, 4000, 9000)), 3000)
  assert.equal(note(at(Failed, 500, 9000)), 4000, 'by the managers’ clock if the node’s was set back')
  marks.forgetRun('first')
  assert.equal(marks.ranMs(at(Failed, 4000, 9000)), undefined)
})
