// The last good release keeps its ports, routes and objects until a newer one has worked.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { httpsOnManager } from '../../../src/features/https/manager/index.js'
import { collectSites } from '../../../src/features/https/manager/proxy-state.js'
import { createAllocatorLoop } from '../../../src/manager/allocator/allocator.js'
import { NetworkIndex } from '../../../src/manager/dispatcher/networks/network-index.js'
import { LoopRunner } from '../../../src/manager/loop/loop.js'
import type { PortConfig, ServiceSpec } from '../../../src/model/spec/index.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import type { Tx } from '../../../src/store/store.js'
import { aService, aTask, newObject } from '../../lib/fakes/builders.js'
import { settle } from '../../lib/fakes/simulated-env.js'
import { Fixture } from '../manager/control/fixture.js'

const publishing = (PublishedPort: number, TargetPort: number, PublishMode = 'ingress') => ({
  EndpointSpec: { Ports: [{ PublishedPort, TargetPort, Protocol: 'tcp', PublishMode }] },
})
const textOf = (ports: readonly PortConfig[] = []) =>
  ports.map((port) => `${port.PublishedPort}:${port.TargetPort}`).join()

/** Updates the service `web`. The task `old` of its good release is created afterwards, as after a crash. */
async function released(before: ServiceSpec, after: ServiceSpec) {
  const f = new Fixture({ parts: [httpsOnManager] })
  const { view } = f.store
  const index = new NetworkIndex(view, 0)
  f.store.watch((commit) => void index.onCommit(commit))
  new LoopRunner(f.env, f.store, [createAllocatorLoop]).start()
  const write = async (change: (tx: Tx) => unknown) => {
    await f.write(change)
    for (let turn = 0; turn < 10; turn++) await f.env.advanceAsync(0).then(settle)
  }
  const add = (id: string, spec: ServiceSpec) =>
    write((tx) => tx.create('services', newObject(aService({ id, spec: { Name: id, ...spec } }))))
  await f.addIngress()
  await write((tx) => {
    tx.create('networks', { id: 'back', spec: { Name: 'back', Driver: 'overlay' } })
    tx.create('secrets', { id: 'key', spec: { Name: 'key' } })
    tx.create('configs', { id: 'file', spec: { Name: 'file' } })
  })
  await add('web', before)
  const { spec, specVersion } = f.service('web')
  const good = { spec, specVersion, untilMs: 0 }
  await write((tx) =>
    tx.update('services', 'web', { spec: { Name: 'web', ...after }, specVersion: 99, good }),
  )
  const task = aTask({
    id: 'old',
    serviceId: 'web',
    spec: spec.TaskTemplate ?? {},
    specVersion,
    status: { state: TaskState.New, timestampMs: 0, message: '' },
    endpoint: { spec: spec.EndpointSpec ?? {}, ports: [], virtualIPs: [] },
  })
  await write((tx) => tx.create('tasks', newObject(task)))
  await write((tx) =>
    tx.update('tasks', 'old', { nodeId: 'n1', status: { ...task.status, state: TaskState.Running } }),
  )
  return {
    control: f.control,
    view,
    index,
    write,
    add,
    row: (networkId = 'ingressid') =>
      index
        .table(networkId)
        ?.whole()
        .services.find(({ id }) => id === 'web'),
    stopOld: () => write((tx) => tx.update('tasks', 'old', { desiredState: TaskState.Shutdown })),
    complete: () => write((tx) => tx.update('services', 'web', { good: undefined })),
  }
}

test('a task keeps the ports of its release, in both modes', async () => {
  const { row, index } = await released(publishing(8003, 80), publishing(8003, 3000))
  assert.equal(textOf(row()?.ports), '8003:3000')
  assert.equal(textOf(index.table('ingressid')?.endpoints.get('old')?.ports), '8003:80')
  const { view } = await released(publishing(8003, 80, 'host'), publishing(8004, 3000, 'host'))
  assert.equal(textOf(view.tasks.get('old')?.endpoint?.ports), '8003:80')
})

test('a removed port stays until the update completes, and only at its own address', async () => {
  const Labels = { 'skep.publish-addr': '127.0.0.1' }
  const { row, index, complete } = await released({ ...publishing(8003, 80), Labels }, {})
  assert.equal(textOf(row()?.ports), '8003:80')
  assert.deepEqual(row()?.options.publishAddr, ['8003/tcp=127.0.0.1'])
  assert.ok(index.table('ingressid')?.endpoints.has('old'))
  await complete()
  assert.equal(row(), undefined)
})

test('another service may take the old port at once', async () => {
  const { row, add, view } = await released(publishing(8003, 80), publishing(8004, 80))
  assert.equal(textOf(row()?.ports), '8004:80,8003:80')
  await add('front', publishing(8003, 81))
  assert.equal(textOf(view.services.get('front')?.endpoint?.ports), '8003:81')
  assert.equal(textOf(row()?.ports), '8004:80')
})

test('the old port does not lead past a new allow list', async () => {
  const Labels = { 'skep.http': 'a.test:80', 'skep.http.allow': '192.0.2.0/24' }
  assert.equal((await released(publishing(8003, 80), { Labels })).row(), undefined)
})

test('a rollback returns to the port that the swarm had chosen', async () => {
  const { row, write } = await released(publishing(0, 80), publishing(0, 3000))
  await write((tx) => tx.update('services', 'web', { spec: { Name: 'web', ...publishing(0, 80) } }))
  assert.equal(textOf(row()?.ports), '30000:80')
})

test('the old network keeps its virtual IP and aliases', async () => {
  const { row, complete } = await released(
    { TaskTemplate: { Networks: [{ Target: 'back', Aliases: ['api'] }] } },
    {},
  )
  assert.deepEqual([row('back')?.names, row('back')?.virtualIps], [['web', 'api'], ['10.0.1.2']])
  await complete()
  assert.equal(row('back'), undefined)
})

test('secrets, configs and networks stay while the update is paused', async () => {
  const ContainerSpec = { Secrets: [{ SecretID: 'key' }], Configs: [{ ConfigID: 'file' }] }
  const { control, stopOld, complete, view, write } = await released(
    { TaskTemplate: { ContainerSpec, Networks: [{ Target: 'back' }] } },
    {},
  )
  const removals = [
    () => control.removeSecret({ id: 'key' }),
    () => control.removeConfig({ id: 'file' }),
    () => control.removeNetwork({ id: 'back' }),
  ]
  const enter = (state: 'paused' | 'updating') =>
    write((tx) => tx.update('services', 'web', { updateStatus: { state, message: '' } }))
  await enter('paused')
  for (const remove of removals) await assert.rejects(remove, /in use by .*service:? web/)
  await enter('updating')
  await assert.rejects(control.removeNetwork({ id: 'back' }), /in use/)
  await stopOld()
  for (const remove of removals) await remove()
  await complete()
  assert.deepEqual(view.services.get('web')?.endpoint?.virtualIPs, [])
})

test('a site keeps its old routes until their tasks are gone, or another site takes them', async () => {
  const site = (routes: string) => ({ Labels: { 'skep.http': routes } })
  const { view, add, stopOld } = await released(site('a.test:80,b.test:80'), site('c.test:3000'))
  const hosts = () =>
    collectSites(view)
      .services.find(({ name }) => name === 'web')
      ?.prefixes.map(({ host }) => host)
  assert.deepEqual(hosts(), ['c.test', 'a.test', 'b.test'])
  await add('front', site('b.test:80'))
  assert.deepEqual(hosts(), ['c.test', 'a.test'])
  await stopOld()
  assert.deepEqual(hosts(), ['c.test'])
})
