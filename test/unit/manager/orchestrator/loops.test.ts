import assert from 'node:assert/strict'
import { test } from 'node:test'
import { orchestratorLoops } from '../../../../src/manager/orchestrator-loops.js'
import type { Volume } from '../../../../src/model/objects.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { LoopRunner } from '../../../../src/manager/loop/loop.js'
import type { Tx, View } from '../../../../src/store/store.js'
import { newObject } from '../../../lib/fakes/builders.js'
import { memoryStore } from '../../../lib/fakes/memory-log.js'
import { manualLoop } from '../../../lib/fakes/manual-loop.js'
import { settle, SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { aNode, aService, aTask } from './builders.js'

const { Running, Failed, Shutdown, Remove } = TaskState
const status = (state: TaskState) => ({ state, timestampMs: 0, message: '' })

const TaskTemplate = {
  ContainerSpec: { Image: 'app:1' },
  Placement: { Constraints: ['node.labels.zone!=b'] },
}
const web = aService({ TaskTemplate }, { id: 'web' })
const task = aTask(web, { id: 'task' })
const volume: Volume = {
  id: 'v',
  version: 1,
  createdAtMs: 0,
  updatedAtMs: 0,
  spec: { Name: 'v', Labels: {}, Driver: { Name: 'csi', Options: {} }, Availability: 'active' },
}
const dependency = {
  serviceName: 'waiting',
  dependsOn: 'db',
  condition: 'healthy',
  required: true,
  restart: false,
} as const

/** Creates an idle cluster: `web` with one task, and `waiting`, which waits for `db`. */
function fill(tx: Tx): void {
  tx.create('nodes', newObject(aNode('node1')))
  tx.create('volumes', newObject(volume))
  tx.create('services', newObject(web))
  const volumes = [{ id: 'v', source: 'v', target: '/v' }]
  tx.create('tasks', newObject({ ...task, assignment: { volumes } }))
  const none = { Mode: { Replicated: { Replicas: 0 } } }
  const db = aService({ Name: 'db' }, { id: 'db' })
  tx.create('services', newObject(db))
  tx.create('tasks', newObject(aTask(db, { id: 'old', state: Failed, desiredState: Shutdown })))
  const waits = { dependsOn: [dependency], waitsFor: 'waits for db to be healthy' }
  tx.create('services', newObject(aService({ ...none, Name: 'waiting' }, { id: 'waiting', ...waits })))
}

interface Case {
  readonly change: (tx: Tx) => void
  /** Whether the orchestrator has finished reacting to the change. */
  readonly isDone: (view: View) => boolean
}

const tasksOf = (view: View, serviceId: string) => view.tasks.by('service', serviceId)
const isStopped = (view: View) => view.tasks.get('task')?.desiredState === Shutdown

const cases: Readonly<Record<string, Case>> = {
  'the tasks of a new service': {
    change: (tx) => tx.create('services', newObject(aService({ Name: 'new' }, { id: 'new' }))),
    isDone: (view) => tasksOf(view, 'new').length === 1,
  },
  'the task after one that failed': {
    change: (tx) => void tx.update('tasks', 'task', { status: status(Failed) }),
    isDone: (view) => tasksOf(view, 'web').length === 2,
  },
  'the tasks of a new spec': {
    change: (tx) => {
      const spec = { ...web.spec, TaskTemplate: { ...TaskTemplate, ForceUpdate: 1 } }
      tx.update('services', 'web', { spec, specVersion: 1 })
    },
    isDone: (view) => tasksOf(view, 'web').some(({ specVersion }) => specVersion === 1),
  },
  'the tasks of a job': {
    change: (tx) => {
      const jobStatus = { iteration: 0, lastExecutionMs: 0 }
      const spec = { Name: 'job', Mode: { ReplicatedJob: {} } }
      tx.create('services', newObject(aService(spec, { id: 'job', jobStatus })))
    },
    isDone: (view) => tasksOf(view, 'job').length === 1,
  },
  'the end of a task that is no longer needed': {
    change: (tx) => void tx.update('tasks', 'old', { desiredState: Remove }),
    isDone: (view) => view.tasks.get('old') === undefined,
  },
  'the end of a long history': {
    change: (tx) => {
      for (let at = 0; at < 9; at++)
        tx.create('tasks', newObject(aTask(web, { state: Failed, desiredState: Shutdown })))
    },
    isDone: (view) => tasksOf(view, 'web').length === 5,
  },
  'the stop of a task that its node must not run': {
    change: (tx) => void tx.update('nodes', 'node1', { spec: { Labels: { zone: 'b' } } }),
    isDone: isStopped,
  },
  'the stop of a task whose volume is drained': {
    change: (tx) => void tx.update('volumes', 'v', { spec: { ...volume.spec, Availability: 'drain' } }),
    isDone: isStopped,
  },
  'the start of a service whose dependency is gone': {
    change: (tx) => tx.remove('services', 'db'),
    isDone: (view) => view.services.get('waiting')?.waitsFor === undefined,
  },
}

for (const [what, { change, isDone }] of Object.entries(cases)) {
  test(`a write that the log refuses is retried: ${what}`, async () => {
    const env = new SimulatedEnv()
    const { store, log } = memoryStore(env)
    const run = async () => {
      for (let turn = 0; turn < 30; turn++) {
        await env.advanceAsync(100)
        await settle()
      }
    }
    await store.update(fill)
    const runner = new LoopRunner(env, store, orchestratorLoops)
    runner.start()
    await run()
    assert.deepEqual([store.view.tasks.get('task')?.desiredState, isDone(store.view)], [Running, false])
    await store.update(change)
    const { appliedIndex } = store
    log.leads = false
    await run()
    assert.equal(store.appliedIndex, appliedIndex)
    log.leads = true
    await run()
    assert.ok(isDone(store.view))
    await runner.stop()
  })
}

test('an idle cluster causes no work, whatever its nodes report', async () => {
  const env = new SimulatedEnv()
  const { store } = memoryStore(env)
  await store.update((tx) => {
    tx.create('nodes', newObject(aNode('node1')))
    tx.create('services', newObject(web))
    tx.create('tasks', newObject(task))
  })
  const { signal } = new AbortController()
  for (const factory of orchestratorLoops) {
    const loop = manualLoop(factory, env, store)
    await loop.tick(signal)
    assert.equal(loop.hasWork, false, loop.name)
    const message = `seen by ${loop.name}`
    await store.update((tx) => {
      tx.update('nodes', 'node1', { status: { state: 'ready', message, addr: '10.0.0.1' } })
      tx.update('tasks', 'task', { status: { ...status(Running), message } })
      tx.update('services', 'web', { endpoint: { spec: {}, ports: [], virtualIPs: [] } })
    })
    assert.equal(loop.hasWork, false, loop.name)
    loop.stop()
  }
  assert.equal(env.nextDueMs(), undefined, 'no timer is left')
})

test('nothing is written after leadership is lost, even with pending work', async () => {
  for (const factory of orchestratorLoops) {
    const env = new SimulatedEnv()
    const { store } = memoryStore(env)
    await store.update(fill)
    const loop = manualLoop(factory, env, store)
    for (const { change } of Object.values(cases)) await store.update(change)
    const { appliedIndex } = store
    await loop.tick(AbortSignal.abort())
    assert.equal(store.appliedIndex, appliedIndex, loop.name)
    loop.stop()
  }
})
