import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ensureCopy, handOver } from '../../../../src/manager/data/copies.js'
import { recordInit, runsInit } from '../../../../src/manager/data/failed-init.js'
import { findFailedInitProblems } from '../../../../src/manager/problems/data.js'
import type { MountMarker, DataMarker, TaskStatus } from '../../../../src/model/objects.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { aService, aTask, newObject } from '../../../lib/fakes/builders.js'
import { instantStore } from '../../../lib/fakes/instant-store.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const volume = { type: 'volume', source: 'data' } as const
const marker = { id: 'directory', atMs: 1 }

const spec = { ContainerSpec: { Mounts: [{ Type: 'volume', Source: 'data', Target: '/var/lib/mysql' }] } }

/** The first task of `db` has failed after it wrote files, and a later one serves. */
async function afterRestart() {
  const store = instantStore(new SimulatedEnv())
  await store.update((tx) => {
    tx.create('services', newObject(aService({ id: 'db', spec: { Name: 'db', TaskTemplate: spec } })))
    tx.update('localVolumes', ensureCopy(tx, volume, 'a').id, { users: ['db.1'], marker })
  })
  const report = (id: string, state: TaskState, init?: MountMarker['init']) => {
    const task = aTask({
      id,
      spec,
      serviceId: 'db',
      slot: 1,
      nodeId: 'a',
      serviceAnnotations: { name: 'db', labels: {} },
      status: {
        state,
        timestampMs: 0,
        message: '',
        data: { markers: [{ index: 0, marker, ...(init && { init }) }] },
      },
    })
    return store.update((tx) => recordInit(tx, tx.create('tasks', newObject(task))))
  }
  await report('first', TaskState.Failed, 'failed')
  await report('second', TaskState.Running)
  return { store, report, hasProblem: () => findFailedInitProblems(store.view).length === 1 }
}

test('the problem outlasts tasks and moves, and ends with an empty start or a restore', async () => {
  const emptied = await afterRestart()
  await emptied.report('third', TaskState.Running)
  assert.ok(emptied.hasProblem())
  await emptied.report('fourth', TaskState.Starting, 'begun')
  assert.ok(!emptied.hasProblem())

  const { store, hasProblem } = await afterRestart()
  const toB = (from: string, files: DataMarker) =>
    store.update((tx) => handOver(tx, [ensureCopy(tx, volume, from)], ensureCopy(tx, volume, 'b'), files))
  await toB('a', marker)
  assert.ok(hasProblem())
  await toB('b', { atMs: 0 })
  assert.ok(!hasProblem())
})

test('a database runs its init until it listens, unless it leaves its directory empty', () => {
  const runs = (fields: Partial<TaskStatus>, hasFiles: boolean) => {
    const markers = [{ index: 0, marker: { ...marker, hasFiles }, init: 'begun' }] as const
    const status = { state: TaskState.Running, timestampMs: 0, message: '', data: { markers }, ...fields }
    return runsInit(aTask({ id: 't', spec, status }))
  }
  assert.deepEqual(
    [runs({ portWait: { kind: 'starting' } }, false), runs({ portWait: { kind: 'timed-out' } }, true)],
    [true, true],
  )
  assert.deepEqual([runs({}, true), runs({ portWait: { kind: 'timed-out' } }, false)], [false, false])
})
