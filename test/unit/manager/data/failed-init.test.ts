import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ensureCopy, handOver } from '../../../../src/manager/data/copies.js'
import { recordInit, runsInit } from '../../../../src/manager/data/failed-init.js'
import { failedInitProblems } from '../../../../src/manager/problems/data.js'
import type { MountStamp, Stamp, TaskStatus } from '../../../../src/model/objects.js'
import { stackLabel } from '../../../../src/model/stack.js'
import { TaskState } from '../../../../src/model/task-state.js'
import { aService, aTask, newObject } from '../../../lib/fakes/builders.js'
import { instantStore } from '../../../lib/fakes/instant-store.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const volume = { type: 'volume', source: 'data' } as const
const stamp = { id: 'folder', atMs: 1 }

/** The first task of `db` has failed after it wrote files, and a later one serves. */
async function afterRestart({ Target = '/srv', peerWaits = true, attempts = 1, exitCode = 3 }) {
  const store = instantStore(new SimulatedEnv())
  const spec = { ContainerSpec: { Mounts: [{ Type: 'volume', Source: 'data', Target }] } }
  const Labels = { [stackLabel]: 'shop' }
  await store.update((tx) => {
    const onDb = {
      serviceName: 'peer',
      dependsOn: 'db',
      condition: 'started',
      required: true,
      restart: false,
    } as const
    tx.create('services', newObject(aService({ id: 'db', spec: { Name: 'db', Labels, TaskTemplate: spec } })))
    tx.create(
      'services',
      newObject(aService({ id: 'peer', spec: { Name: 'peer', Labels }, dependsOn: peerWaits ? [onDb] : [] })),
    )
    tx.update('localVolumes', ensureCopy(tx, volume, 'a').id, { users: ['db.1'], stamp })
  })
  const report = (id: string, state: TaskState, init?: MountStamp['init']) => {
    const container = { containerId: id, pid: 0, exitCode }
    const task = aTask({
      id,
      spec,
      serviceId: 'db',
      slot: 1,
      nodeId: 'a',
      serviceAnnotations: { name: 'db', labels: Labels },
      status: {
        state,
        timestampMs: 0,
        message: '',
        container,
        data: { stamps: [{ index: 0, stamp, ...(init && { init }) }] },
      },
      ...(id === 'second' && { restart: { attempts, quickFailures: attempts, firstFailureId: 'first' } }),
    })
    return store.update((tx) => recordInit(tx, tx.create('tasks', newObject(task))))
  }
  await report('first', TaskState.Failed, 'failed')
  await report('second', TaskState.Running)
  return { store, report, hasProblem: () => failedInitProblems(store.view).length === 1 }
}

test('a failed first start is a problem for a database, or if only its files explain the working restart', async () => {
  assert.ok((await afterRestart({})).hasProblem())
  for (const excuse of [{ peerWaits: false }, { attempts: 2 }, { exitCode: 137 }]) {
    assert.ok(!(await afterRestart(excuse)).hasProblem(), JSON.stringify(excuse))
    assert.ok((await afterRestart({ ...excuse, Target: '/var/lib/postgresql/data' })).hasProblem())
  }
})

test('the problem outlasts tasks and moves, and ends with an empty start or a restore', async () => {
  const emptied = await afterRestart({})
  await emptied.report('third', TaskState.Running)
  assert.ok(emptied.hasProblem())
  await emptied.report('fourth', TaskState.Starting, 'begun')
  assert.ok(!emptied.hasProblem())

  const { store, hasProblem } = await afterRestart({})
  const toB = (from: string, files: Stamp) =>
    store.update((tx) => handOver(tx, [ensureCopy(tx, volume, from)], ensureCopy(tx, volume, 'b'), files))
  await toB('a', stamp)
  assert.ok(hasProblem())
  await toB('b', { atMs: 0 })
  assert.ok(!hasProblem())
})

test('a database runs its init until it listens, unless it leaves its folder empty', () => {
  const runs = (fields: Partial<TaskStatus>, hasFiles: boolean, Target = '/var/lib/mysql') => {
    const stamps = [{ index: 0, stamp: { ...stamp, hasFiles }, init: 'begun' }] as const
    const status = { state: TaskState.Running, timestampMs: 0, message: '', data: { stamps }, ...fields }
    const spec = { ContainerSpec: { Mounts: [{ Type: 'volume', Source: 'data', Target }] } }
    return runsInit(aTask({ id: 't', spec, status }))
  }
  assert.deepEqual(
    [runs({ portWait: { kind: 'starting' } }, false), runs({ portWait: { kind: 'timed-out' } }, true)],
    [true, true],
  )
  assert.deepEqual(
    [
      runs({}, true),
      runs({ portWait: { kind: 'timed-out' } }, false),
      runs({ portWait: { kind: 'timed-out' } }, true, '/srv'),
    ],
    [false, false, false],
  )
})
