import assert from 'node:assert/strict'
import { test } from 'node:test'
import { recordTask } from '../../../../src/manager/data/record-task.js'
import type { Service, Task } from '../../../../src/model/objects.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import type { Mount, ServiceSpec, WithName } from '../../../../src/model/spec/index.js'
import {
  listDroppedMounts,
  maxRemovedServices,
  listServicesWithData,
} from '../../../../src/manager/data/services.js'
import { aTask } from '../orchestrator/builders.js'
import { Fixture } from '../control/fixture.js'

const Labels = { 'com.docker.stack.namespace': 'shop' }
const volume = (Source: string, Target = '/data', more: Mount = {}): Mount => ({
  Type: 'volume',
  Source,
  Target,
  ...more,
})
const bind = (Source: string): Mount => ({ Type: 'bind', Source, Target: '/data' })
const service = (name: string, ...Mounts: Mount[]): WithName<ServiceSpec> => ({
  Name: `shop_${name}`,
  Labels: { ...Labels, 'skep.data': 'all' },
  TaskTemplate: { ContainerSpec: { Image: 'postgres:latest', Env: ['PASSWORD=secret'], Mounts } },
})
const data = volume('data')
const db = service('db', data)
const web = service('web')

const startedTask = (of: Service): Task => ({
  ...aTask(of),
  slot: 1,
  nodeId: 'node1',
  status: { state: TaskState.Running, timestampMs: 0, message: '' },
})
const droppedIn = ({ store: { view } }: Fixture) =>
  view.localVolumes.list().flatMap((copy) => listDroppedMounts(view, copy))

class DataFixture extends Fixture {
  deploy(services: readonly ServiceSpec[], more: { prune?: boolean; leaveData?: readonly string[] } = {}) {
    const stack = { networks: [], configs: [], secrets: [], dependencies: [], services }
    return this.deployStack(stack, more)
  }

  /** Deploys the services, and records that their first replicas have written to their volumes on node1. */
  async run(...services: readonly ServiceSpec[]): Promise<this> {
    await this.deploy(services)
    await this.write((tx) => {
      for (const service of tx.services.list()) recordTask(tx, startedTask(service))
    })
    return this
  }

  async removeStack(): Promise<void> {
    for (const { id } of this.store.view.services.list()) await this.control.removeService({ id })
  }
}

const nfs = { VolumeOptions: { DriverConfig: { Options: { type: 'nfs' } } } }
const drops: Readonly<Record<string, readonly [before: ServiceSpec, after: ServiceSpec, refusal: RegExp]>> = {
  'a removed mount': [
    db,
    service('db'),
    /^shop_db has data in volume data on node1, but would no longer mount it at \/data\. /,
  ],
  'a VOLUME that the image no longer has': [
    service('db', volume('kept.{{.Task.Slot}}')),
    service('db', volume('other.{{.Task.Slot}}', '/var')),
    /no longer mount it/,
  ],
  'a renamed volume': [db, service('db', volume('new')), /would mount new at \/data/],
  'a renamed volume on NFS': [
    service('db', volume('a', '/data', nfs)),
    service('db', volume('b', '/data', nfs)),
    /volume a, but/,
  ],
  'another target': [db, service('db', volume('data', '/data/18')), /no longer mount it/],
  'another subpath': [
    db,
    service('db', volume('data', '/data', { VolumeOptions: { Subpath: 'x' } })),
    /the directory x of data/,
  ],
  'another path': [
    service('db', bind('/srv/db')),
    service('db', bind('/srv/db/18')),
    /path \/srv\/db on node1/,
  ],
  'a renamed service with a new volume': [
    db,
    service('pg', volume('new')),
    /the new service shop_pg would mount new/,
  ],
}

for (const [name, [before, after, refusal]] of Object.entries(drops)) {
  test(`${name} needs the user's word, also after the stack was removed`, async () => {
    for (const isRemoved of [false, true]) {
      const fixture = await new DataFixture().run(before)
      if (isRemoved) await fixture.removeStack()
      const services = fixture.store.view.services.list()
      await assert.rejects(fixture.deploy([after]), { code: 'FailedPrecondition', message: refusal })
      await assert.rejects(
        fixture.deploy([after], { leaveData: ['shop_db:/x'] }),
        /add --leave-data shop_db:\/data,/,
      )
      assert.deepEqual(fixture.store.view.services.list(), services)
      await fixture.deploy([after], { leaveData: ['shop_db:/data'] })
      await fixture.deploy([after])
    }
  })
}

test('changes that keep the data, or concern none, need no flag', async () => {
  const harmless: readonly (readonly [ServiceSpec, ServiceSpec])[] = [
    [db, service('db', volume('more', '/more'), volume('data', '/data/'))],
    [db, service('db', { ...data, ReadOnly: true })],
    [db, web],
    [service('db', bind('/srv/db/')), service('db', bind('/srv/db'))],
    [service('db', { ...data, ReadOnly: true }), service('db')],
    [service('db', bind('/var/run/docker.sock')), service('db')],
    [{ ...db, Labels: { ...Labels, 'skep.scratch': 'all' } }, service('db')],
    [db, { ...service('db'), Labels: { ...Labels, 'skep.scratch': '/data' } }],
    [service('db', volume('shop_db-1')), service('db', volume('{{.Service.Name}}-{{.Task.Slot}}'))],
  ]
  for (const [before, after] of harmless) await (await new DataFixture().run(before)).deploy([after])
})

test('a mount has data once a task has started, even before the record exists', async () => {
  const fixture = new DataFixture()
  await fixture.deploy([service('db', volume('typo'))])
  await fixture.deploy([db])
  const [created] = fixture.store.view.services.list()
  assert.ok(created)
  const task = aTask(created)
  await fixture.write((tx) => tx.create('tasks', task))
  await assert.rejects(fixture.deploy([service('db')]), /has data in volume data, but/)
  // The task was recorded, and the user has forgotten the record.
  await fixture.write((tx) => tx.update('tasks', task.id, { data: { isRecorded: true } }))
  await fixture.deploy([service('db')])
})

test('pruning needs a flag only for data that no other service writes to', async () => {
  const fixture = await new DataFixture().run(db, web, service('backup', volume('data', '/src')))
  await fixture.deploy([db, web], { prune: true })
  await assert.rejects(fixture.deploy([web], { prune: true }), /shop_db has data .* but would be removed/)
  await fixture.deploy([web], { prune: true, leaveData: ['shop_db:/data'] })
  await fixture.deploy([web], { prune: true })
})

test('a renamed service takes over its volume, but never runs beside its former self', async () => {
  const fixture = await new DataFixture().run(db)
  const renamed = [service('pg', data)]
  await assert.rejects(
    fixture.deploy(renamed),
    /shop_db .* would keep writing .* beside the new service shop_pg/,
  )
  await fixture.deploy(renamed, { prune: true })
})

test('the rollback of a service to a revision without its volume needs a flag', async () => {
  const fixture = new DataFixture()
  await fixture.deploy([service('db')])
  await fixture.run(db)
  const rollback = { id: 'shop_db', revision: 1 }
  await assert.rejects(fixture.control.rollbackService(rollback), /--leave-data shop_db:\/data/)
  await fixture.control.rollbackService({ ...rollback, leaveData: ['shop_db:/data'] })
})

test('the swarm remembers the image of a removed service until its data is forgotten, but no password', async () => {
  const fixture = await new DataFixture().run(db, web)
  await fixture.removeStack()
  const { view } = fixture.store
  assert.deepEqual(
    listServicesWithData(view).map(({ spec, isRemoved }) => [
      spec.TaskTemplate?.ContainerSpec?.Image,
      isRemoved,
    ]),
    [['postgres:latest', true]],
  )
  assert.doesNotMatch(JSON.stringify(view.removedServices.list()), /secret/)
  await fixture.control.forgetVolume({ name: 'data', node: undefined })
  assert.deepEqual(listServicesWithData(view), [])
  await (await fixture.run(service('other', volume('other')))).removeStack()
  assert.deepEqual(
    view.removedServices.list().map(({ id }) => id),
    ['shop_other'],
  )
})

test("the swarm remembers that a volume with the stack's name was external, even if it was only read", async () => {
  const fixture = new DataFixture()
  await fixture.deploy([
    service('reader', { Type: 'volume', Source: 'shop_photos', Target: '/photos', ReadOnly: true }),
  ])
  await fixture.removeStack()
  await (await fixture.run(db)).removeStack()
  assert.ok(fixture.store.view.removedServices.get('shop_reader'))
})

test('the swarm forgets the oldest of too many removed services', async () => {
  const fixture = new DataFixture()
  const spec = { ...service('db', volume('a', '/data', nfs)), Labels: {} }
  const remember = (id: string) => ({ id, spec, unrecordedTargets: ['/data'] })
  await fixture.write((tx) => tx.create('removedServices', remember('oldest')))
  await fixture.write((tx) => {
    for (let at = 1; at < maxRemovedServices; at++) tx.create('removedServices', remember(`s${at}`))
  })
  await (await fixture.run(db)).removeStack()
  const { removedServices } = fixture.store.view
  assert.deepEqual([removedServices.size, removedServices.get('oldest')], [maxRemovedServices, undefined])
})

test('data that the user has given up no longer counts as left behind', async () => {
  const fixture = await new DataFixture().run(db)
  await fixture.deploy([service('db', volume('new'))], { leaveData: ['shop_db:/data'] })
  assert.deepEqual(droppedIn(fixture), [])
})

test('a deployment that returns to left data is not advised to stay with the new directory', async () => {
  const required = (path: string) => service('db', bind(path))
  const fixture = await new DataFixture().run(required('/home/ann/shop/data'))
  // `docker stack deploy` from another directory updates the service without a check, and its task writes there.
  await fixture.write((tx) => {
    for (const { id, spec } of tx.services.list())
      recordTask(
        tx,
        startedTask(tx.update('services', id, { spec: { ...spec, ...required('/srv/shop/data') } })),
      )
  })
  assert.equal(droppedIn(fixture).length, 1)
  await assert.rejects(fixture.deploy([required('/third')]), /To keep using the data, mount it as before/)
  const back = [required('/home/ann/shop/data')]
  await assert.rejects(fixture.deploy(back), /To return to it, .* add --leave-data shop_db:\/data/)
  await fixture.deploy(back, { leaveData: ['shop_db:/data'] })
  assert.deepEqual(droppedIn(fixture), [])
})
