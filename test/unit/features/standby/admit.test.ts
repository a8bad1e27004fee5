import assert from 'node:assert/strict'
import { test } from 'node:test'
import { buildEndpointRow } from '../../../../src/manager/dispatcher/networks/rows.js'
import { adoptOldCopy } from '../../../../src/features/standby/manager/pairs.js'
import { explainUnprotected } from '../../../../src/features/standby/manager/protection.js'
import { awaitsHandover } from '../../../../src/manager/orchestrator/handover.js'
import type { Task } from '../../../../src/model/objects.js'
import type { Mount, ServiceSpec } from '../../../../src/model/spec/index.js'
import { stackLabel } from '../../../../src/model/stacks/stack.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { aNode, newObject } from '../../../lib/fakes/builders.js'
import { aDatabase, aReplica, createPair, createSwarm, Labels } from './pair.js'

test('the label refuses a service that could not have a standby', async () => {
  const fixture = await createSwarm()
  const refusals: readonly [ServiceSpec, RegExp][] = [
    [aDatabase({ Mode: { Global: {} } }), /one replica/],
    [aDatabase({ Mode: { Replicated: { Replicas: 3 } } }), /one replica/],
    [aDatabase({}, { Mounts: [] }), /a local volume/],
    [aDatabase({}, {}, { Networks: [] }), /an overlay network/],
    [aDatabase({}, { Args: ['sh', '-c', 'exec /bin/postgres'] }), /without a shell/],
    [aDatabase({}, { Image: 'postgres:12.4-alpine' }), /13 or newer/],
    [aDatabase({}, {}, { RestartPolicy: { Condition: 'none' } }), /a service that restarts/],
    [aDatabase({ EndpointSpec: { Ports: [{ TargetPort: 5432, PublishMode: 'host' }] } }), /the mode ingress/],
    [
      aDatabase({ Labels: { ...Labels, 'skep.backup': '@daily', 'skep.failover': '1m' } }),
      /without the label skep.failover/,
    ],
  ]
  for (const [spec, refusal] of refusals) await assert.rejects(fixture.addService(spec), refusal)
  await assert.rejects((await createSwarm(1)).addService(aDatabase()), /needs a second node/)
})

const data = { Type: 'volume', Source: 'data', Target: '/var/lib/postgresql' }
const files = { Type: 'volume', Source: 'files', Target: '/files' }

test('the label refuses a second volume only if a switch would leave its data behind', async () => {
  const add = async (mount: Mount, labels = {}) =>
    (await createSwarm()).addService(
      aDatabase({ Labels: { ...Labels, ...labels } }, { Mounts: [data, mount] }),
    )
  const hostPath = { ...files, Type: 'bind', Source: '/srv/files' }
  const nfs = { DriverConfig: { Options: { type: 'nfs', device: ':/files' } } }
  await assert.rejects(
    add(files),
    /files in \/files behind: mount volume files read-only.* skep.scratch=\/files/,
  )
  await assert.rejects(add(hostPath, { 'skep.data': 'all' }), /mount path \/srv\/files read-only/)
  await assert.rejects(add({ ...hostPath, Target: '/var/lib/postgresql/wal' }), /copies only the database/)
  await add(files, { 'skep.scratch': '/files' })
  await add({ ...files, ReadOnly: true })
  await add({ ...files, VolumeOptions: nfs })
  await add({ Type: 'volume', Target: '/files' })
  await add({ Type: 'tmpfs', Target: '/files' })
  await add(hostPath)
})

test('a database that already has a standby and a second volume can be updated, but gets no third', async () => {
  const { fixture, service } = await createPair()
  const withMounts = (...Mounts: Mount[]) => ({ ...aDatabase({}, { Mounts, Env: ['TZ=UTC'] }), Name: 'db' })
  await fixture.write((tx) => tx.update('services', service.id, { spec: withMounts(data, files) }))
  await fixture.update(fixture.service(service.id), withMounts(files, data))
  const third = { ...files, Source: 'more', Target: '/more' }
  await assert.rejects(
    fixture.update(fixture.service(service.id), withMounts(data, files, third)),
    /\/more behind/,
  )
})

test("the label refuses a mount that the image's own VOLUME hides", async () => {
  const add = async (container: object) =>
    (await createSwarm()).addService(aDatabase({}, { Image: 'postgres:17', ...container }))
  await assert.rejects(add({}), /anonymous one: mount a volume at \/var\/lib\/postgresql\/data/)
  await add({ Env: ['PGDATA=/var/lib/postgresql/17'] })
  await add({ Mounts: [{ ...data, Target: '/var/lib/postgresql/data' }] })
})

test('the standby takes the files that a host has from before it joined again', async () => {
  const { fixture, view, change, listCopies } = await createPair()
  await change({ sync: 'off' })
  await fixture.write((tx) => {
    tx.remove('localVolumes', tx.localVolumes.by('replica', 'db.1')[0]?.id ?? assert.fail())
    const status = { state: TaskState.Preparing, timestampMs: 0, message: '', err: 'old copy' }
    tx.update('tasks', 'task1', { status: { ...status, data: { fault: { index: 0 } } } })
    adoptOldCopy(tx, tx.standbyPairs.get('db') ?? assert.fail())
  })
  assert.deepEqual(listCopies().sort(), ['node1 db.1', 'node2 db.2'])
  assert.equal(view.tasks.get('task1')?.desiredState, TaskState.Shutdown)
})

test('the label adds a replica, and an update keeps the major version', async () => {
  const { fixture, service } = await createPair()
  assert.equal(service.spec.Mode?.Replicated?.Replicas, 2)
  await assert.rejects(
    fixture.update(service, aDatabase({}, { Image: 'postgres:19' })),
    /19 cannot follow 18/,
  )
  await fixture.update(service, aDatabase({}, { Image: 'postgres:18.6' }))
})

test('the plan says that the label restarts a database', async () => {
  const fixture = await createSwarm()
  async function deploy(labels: object) {
    const services = [aDatabase({ Labels: { [stackLabel]: 'shop', ...labels } })]
    const stack = { networks: [], configs: [], secrets: [], services, dependencies: [] }
    const { changes } = await fixture.control.deployStack({
      name: 'shop',
      stack,
      prune: false,
      dryRun: false,
    })
    return changes.find(({ name }) => name === 'db')?.note
  }
  assert.equal(await deploy({}), undefined)
  const { id, spec } = fixture.store.view.services.list()[0] ?? assert.fail()
  const serviceAnnotations = { name: 'db', labels: spec.Labels ?? {} }
  const task = aReplica(id, 1, { spec: spec.TaskTemplate ?? {}, serviceAnnotations })
  await fixture.write((tx) => tx.create('tasks', newObject(task)))
  assert.equal(await deploy({ other: 'label' }), undefined)
  assert.equal(await deploy(Labels), 'restarts its database once')
})

test("removing the label ends the standby's replica, and keeps the primary's data", async () => {
  const { fixture, service, view, listCopies } = await createPair()
  // Docker's CLI sends the stored number of replicas back.
  await fixture.update(service, { ...service.spec, Labels: {} })
  assert.equal(fixture.service(service.id).spec.Mode?.Replicated?.Replicas, 1)
  assert.deepEqual(
    view.tasks.list().map(({ desiredState }) => desiredState),
    [TaskState.Remove, TaskState.Running],
  )
  assert.deepEqual(listCopies().sort(), ['node1 old', 'node2 db.2'])
  assert.equal(view.standbyPairs.get('db')?.sync, 'off')
  assert.equal(fixture.get('tasks', 'task2').replicaRole, 'active')
})

test("a service that returns without the label never starts on the standby's data", async () => {
  const { fixture, service, view, listCopies } = await createPair()
  await fixture.control.removeService({ id: service.id })
  await assert.rejects(
    fixture.addService(aDatabase({ Labels: {}, Mode: { Replicated: { Replicas: 2 } } })),
    /one replica/,
  )
  await fixture.addService(aDatabase({ Labels: {} }))
  assert.deepEqual(listCopies().sort(), ['node1 old', 'node2 db.2'])
  assert.equal(view.standbyPairs.size, 0)
})

test('a database is not protected if the loss of one of its nodes would end the majority', async () => {
  const { fixture, view } = await createPair()
  const explain = () => explainUnprotected(view, view.standbyPairs.get('db') ?? assert.fail())
  assert.equal(explain(), undefined)
  await fixture.write((tx) => tx.update('nodes', 'node1', { role: 'manager' }))
  assert.equal(explain(), 'without node1, too few managers would be left to elect a leader')
})

test('an update stops the primary only once its standby is in sync, unless the primary prevents that', async () => {
  const { fixture, view, change } = await createPair()
  const waits = () => awaitsHandover(view, fixture.get('tasks', 'task2'))
  assert.ok(!waits())
  await change({ sync: 'starting' })
  assert.ok(waits())
  await change({ notes: [{ slot: 2, fault: 'fsync is off' }] })
  assert.ok(!waits())
})

test('only the primary gets names and connections, until it has stopped', () => {
  const attachment = { networkId: 'net', addresses: ['10.0.1.4/24'], aliases: [] }
  const describe = (fields: Partial<Task>) => {
    const { serving, phase, names, isGivenUp } =
      buildEndpointRow(aReplica('db', 1, fields), attachment, aNode({ id: 'node1' })) ?? assert.fail()
    return { serving, phase, names: names.length, isGivenUp }
  }
  const hidden = { serving: false, phase: undefined, names: 0, isGivenUp: undefined }
  assert.deepEqual(describe({}), hidden)
  assert.deepEqual(describe({ replicaRole: 'in-sync' }), hidden)
  assert.equal(describe({ replicaRole: 'deposed' }).isGivenUp, true)
  assert.ok(describe({ replicaRole: 'active', desiredState: TaskState.Shutdown }).serving)
})
