// After a restore, a one-off job may stand in for a job. Other features check it, like any new service.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { rerun } from '../../../src/features/backups/manager/reruns.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import { aService, aTask, newObject } from '../../lib/fakes/builders.js'
import { managerParts } from '../../lib/features.js'
import { instantStore } from '../../lib/fakes/instant-store.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'

test('a job does not spend its one attempt while no node has its built image', async () => {
  await instantStore(new SimulatedEnv()).update((tx) => {
    const TaskTemplate = { ContainerSpec: { Image: 'app@sha256:1' } }
    const spec = { Name: 'migrate', Labels: { 'skep.image': 'local' }, TaskTemplate }
    const job = tx.create('services', newObject(aService({ id: 'job', spec })))
    const status = { state: TaskState.Failed, timestampMs: 0, message: '' }
    tx.create('tasks', newObject(aTask({ id: 'task', serviceId: job.id, slot: 1, status })))

    assert.throws(() => rerun(tx, job, 'new', managerParts), /needs the image app@sha256:1/)
    assert.equal(tx.services.get('new'), undefined)

    rerun(tx, { ...job, spec: { ...spec, Labels: {} } }, 'new', managerParts)
    assert.notEqual(tx.services.get('new'), undefined)
  })
})

test('after a rollback, the restored data gets the old migration, and not the newer one', async () => {
  await instantStore(new SimulatedEnv()).update((tx) => {
    const release = (Image: string) => ({ ContainerSpec: { Image } })
    const spec = { Name: 'migrate', TaskTemplate: release('app:1') }
    const job = tx.create(
      'services',
      newObject(aService({ id: 'job', spec, specVersion: 3, isComplete: true })),
    )
    const status = { state: TaskState.Complete, timestampMs: 0, message: '' }
    const newer = { id: 'task', serviceId: job.id, slot: 1, spec: release('app:2'), specVersion: 2, status }
    tx.create('tasks', newObject(aTask(newer)))

    rerun(tx, job, 'new', managerParts)
    assert.deepEqual([tx.services.get('new'), tx.services.get('job')?.isComplete], [undefined, undefined])
  })
})
