import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stoppingWarnings } from '../../../../src/manager/problems/services.js'
import type { Service, Task } from '../../../../src/model/objects.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/task-state.js'
import { aTask, newObject } from '../../../lib/fakes/builders.js'
import { shopService, type Parts } from '../../../lib/attacks/ways-out.js'
import { own, refusedFor, Shop } from './shop.js'

const times = <T>(length: number, one: (at: number) => T) => Array.from({ length }, (_, at) => one(at))
const replicas = (Replicas: number): Parts => ({ Mode: { Replicated: { Replicas } } })
const ports = (count: number): Parts => ({
  EndpointSpec: { Ports: times(count, (at) => ({ TargetPort: at + 1 })) },
})
const web = (parts: Parts) => shopService('shop_web', parts)

async function openShop(): Promise<Shop> {
  const shop = await Shop.open('network=shared')
  await shop.addNode('one', {
    description: { Hostname: 'one', Resources: { NanoCPUs: 4e9, MemoryBytes: 2 ** 33 } },
  })
  const ipam = { driver: 'default', configs: [{ subnet: '10.0.0.0/24', gateway: '10.0.0.1' }] }
  await shop.write((tx) => {
    for (const id of ['ingressid', 'id-shared', 'id-shop_net']) tx.update('networks', id, { ipam })
  })
  return shop
}

function update(shop: Shop, id: string, spec: ServiceSpec) {
  const { version } = shop.service(id)
  return shop.ci.updateService({ id, version, spec, registryAuthFrom: 'spec', rollback: 'none' })
}

function addTasks(shop: Shop, { id, spec, specVersion }: Service, count: number, more: Partial<Task> = {}) {
  const task = (at: number) =>
    aTask({
      id: `${id}-${specVersion}-${at}`,
      serviceId: id,
      nodeId: 'one',
      slot: at + 1,
      spec: spec.TaskTemplate ?? {},
      specVersion,
      serviceAnnotations: { name: spec.Name, labels: own },
      status: { state: TaskState.Running, timestampMs: 0, message: '' },
      ...more,
    })
  return shop.write((tx) => times(count, (at) => tx.create('tasks', newObject(task(at)))))
}

const quotas: readonly (readonly [string, number, (amount: number) => Parts])[] = [
  ['ports that the swarm chooses', 50, ports],
  ['possible restarts', 20, (count) => ({ task: { RestartPolicy: { Delay: 1e9 } }, ...replicas(count) })],
  [
    'possible restarts a minute',
    20,
    (count) => ({ task: { RestartPolicy: { Condition: 'on-failure', Delay: 1e9 } }, ...replicas(count) }),
  ],
  ['addresses in network ingress', 63, (count) => ({ ...ports(1), ...replicas(count) })],
  [
    'addresses in network shared',
    63,
    (count) => ({ task: { Networks: [{ Target: 'shared' }] }, ...replicas(count) }),
  ],
  ['tasks', 100, (count) => ({ task: { Networks: [{ Target: 'shop_net' }] }, ...replicas(count) })],
  [
    'reserved CPUs',
    2,
    (count) => ({ task: { Resources: { Reservations: { NanoCPUs: 1e9 } } }, ...replicas(count) }),
  ],
  [
    'of reserved memory',
    4,
    (count) => ({ task: { Resources: { Reservations: { MemoryBytes: 2 ** 30 } } }, ...replicas(count) }),
  ],
  [
    'of specs in its tasks',
    17,
    (count) => ({ container: { Args: ['a'.repeat(60_000)] }, ...replicas(count) }),
  ],
  [
    'mounts, secrets and configs',
    50,
    (count) => ({
      container: { Mounts: times(20, (at) => ({ Type: 'tmpfs', Target: `/${at}` })) },
      ...replicas(count),
    }),
  ],
]
for (const [noun, most, partsWith] of quotas) {
  test(`a stack has a quota for "${noun}", and the grant in its refusal raises it`, async () => {
    const shop = await openShop()
    const { id } = await shop.ci.createService({ spec: web(partsWith(most)) })
    const tooMuch = web(partsWith(most + 1))
    const error = await update(shop, id, tooMuch).then(() => assert.fail('allowed'), String)
    assert.match(error, new RegExp(`the stack would have .*${noun}`))
    const [grant = ''] = /tasks=\d+/.exec(error) ?? []
    await shop.control.changeGrants({ stack: 'shop', add: [grant], remove: [] })
    await update(shop, id, tooMuch)
  })
}

test('services without replicas count, and so do their ports', async () => {
  const shop = await openShop()
  const create = (at: number, parts = {}) => shop.ci.createService({ spec: shopService(`shop_${at}`, parts) })
  await create(0, ports(50))
  await assert.rejects(create(1, ports(1)), refusedFor('EndpointSpec.Ports', /would have 51 ports/))
  for (let at = 1; at < 100; at++) await create(at)
  await assert.rejects(create(100), refusedFor('Name', /would have 101 services/))
})

test("a stack gets 50 networks, or a quarter of the swarm's subnets", async () => {
  for (const [pool, most] of [
    ['10.0.0.0/8', 50],
    ['10.0.0.0/19', 8],
  ] as const) {
    const shop = await openShop()
    await shop.write((tx) => tx.update('clusters', 'clusterid', { defaultAddressPools: [pool] }))
    const create = (at: number) =>
      shop.ci.createNetwork({ spec: { Name: `shop_${at}`, Labels: own, Driver: 'overlay' } })
    // The stack has two already.
    for (let at = 2; at < most; at++) await create(at)
    await assert.rejects(create(most), refusedFor('Name', new RegExp(`may have ${most} networks`)))
  }
})

test('the secrets and configs of a stack have a limit in number and in bytes', async () => {
  for (const [bytes, most, text] of [
    [1, 497, /501 configs/],
    [1_000_000, 25, /may have 32 MiB/],
  ] as const) {
    const shop = await openShop()
    const Data = btoa('a'.repeat(bytes))
    const create = (at: number) => shop.ci.createConfig({ spec: { Name: `shop_${at}`, Labels: own, Data } })
    for (let at = 0; at < most; at++) await create(at)
    await assert.rejects(create(most), text)
    // A change that takes no more is still allowed.
    await shop.control.createConfig({ spec: { Name: 'shop_more', Labels: own, Data } })
    await shop.ci.updateConfig({
      ...shop.get('configs', 'id-shop_key'),
      spec: { Name: 'shop_key', Labels: own },
    })
  }
})

test('the spec that an automatic rollback may restore counts until the update has ended', async () => {
  const shop = await openShop()
  const other = () => shop.ci.createService({ spec: shopService('shop_other', replicas(99)) })
  const { id } = await shop.ci.createService({ spec: web(replicas(100)) })
  await addTasks(shop, shop.service(id), 1)
  const UpdateConfig = { FailureAction: 'rollback' }
  await update(shop, id, { ...web({ ...replicas(1), container: { Args: ['false'] } }), UpdateConfig })
  await assert.rejects(other(), refusedFor('Mode', /would have 199 tasks/))
  await shop.write((tx) => {
    tx.update('services', id, { updateStatus: { state: 'updating', message: '' } })
    tx.remove('tasks', `${id}-0-0`)
  })
  await assert.rejects(other(), refusedFor('Mode', /would have 199 tasks/))
  await addTasks(shop, shop.service(id), 1)
  await shop.write((tx) => tx.update('services', id, { updateStatus: { state: 'completed', message: '' } }))
  await other()
})

for (const [noun, most, partsWith] of quotas.filter(([one]) => /reserved|specs|mounts/.test(one))) {
  test(`tasks that an update has not replaced yet count for "${noun}"`, async () => {
    const shop = await openShop()
    const other = () => shop.ci.createService({ spec: shopService('shop_other', partsWith(most)) })
    const { id } = await shop.ci.createService({ spec: web(partsWith(most)) })
    await addTasks(shop, shop.service(id), most)
    await update(shop, id, web(replicas(most)))
    await assert.rejects(other(), new RegExp(`would have .*${noun}.*An earlier spec of shop_web counts`))
    await shop.write((tx) => times(most, (at) => tx.remove('tasks', `${id}-0-${at}`)))
    await shop.write((tx) => tx.update('services', id, { good: undefined }))
    await other()
  })
}

test('the run of a cron job counts in full after the job has become smaller', async () => {
  const shop = await openShop()
  const job = (count: number) => ({
    ...web({ Mode: { ReplicatedJob: { MaxConcurrent: count, TotalCompletions: count } } }),
    Labels: { ...own, 'skep.cron': '@yearly' },
  })
  const { id } = await shop.ci.createService({ spec: job(100) })
  await addTasks(shop, shop.service(id), 100, { desiredState: TaskState.Complete })
  await update(shop, id, job(1))
  await assert.rejects(
    shop.ci.createService({ spec: shopService('shop_other', replicas(99)) }),
    refusedFor('Mode', /would have 199 tasks/),
  )
})

test('the good release counts for the replicas that are added while an update is unfinished', async () => {
  const shop = await openShop()
  const task = { Resources: { Reservations: { NanoCPUs: 1e8 } } }
  const { id } = await shop.ci.createService({ spec: web({ task, ...replicas(1) }) })
  const { spec, specVersion } = shop.service(id)
  await update(shop, id, web(replicas(1)))
  await shop.write((tx) => tx.update('services', id, { good: { spec, specVersion, untilMs: 0 } }))
  await assert.rejects(update(shop, id, web(replicas(90))), /reserved CPUs/)
})

test('scaling down frees the tasks at once, even if a failed update would roll back', async () => {
  const shop = await openShop()
  const spec = (count: number) => ({ ...web(replicas(count)), UpdateConfig: { FailureAction: 'rollback' } })
  const { id } = await shop.ci.createService({ spec: spec(100) })
  await addTasks(shop, shop.service(id), 100)
  await update(shop, id, spec(1))
  await shop.ci.createService({ spec: shopService('shop_other', replicas(99)) })
})

test('containers that still stop cannot pile up, and the status shows those of removed services', async () => {
  const shop = await openShop()
  const spec = web({ ...replicas(100), container: { StopGracePeriod: 600e9 } })
  for (let round = 0; round < 2; round++) {
    const { id } = await shop.ci.createService({ spec })
    await addTasks(shop, shop.service(id), 100, { desiredState: TaskState.Remove })
    await shop.ci.removeService({ id })
  }
  await assert.rejects(shop.ci.createService({ spec }), refusedFor('Mode', /still has 200 tasks/))
  const text =
    'the removed service shop_web still has 200 containers on one, with a stop grace period of 10m0s'
  assert.deepEqual(stoppingWarnings(shop.store.view), [{ text, services: ['shop_web'] }])
  // A node that is down stops nothing, so waiting would not help.
  await shop.write((tx) => tx.update('nodes', 'one', { status: { state: 'down', message: '', addr: '' } }))
  await shop.ci.createService({ spec })
})

test('what earlier services leave in the store has a limit', async () => {
  const fill: readonly (readonly [RegExp, Parameters<Shop['write']>[0]])[] = [
    [
      /501 volumes/,
      (tx) =>
        times(501, (at) =>
          tx.create('localVolumes', {
            id: `${at}`,
            nodeId: 'one',
            hostname: 'one',
            type: 'volume',
            source: `shop_${at}`,
            users: [],
            mountedBy: [],
          }),
        ),
    ],
    [
      /101 removed services/,
      (tx) =>
        times(101, (at) =>
          tx.create('removedServices', { id: `shop_${at}`, spec: web({}), unrecordedTargets: [] }),
        ),
    ],
  ]
  for (const [text, write] of fill) {
    const shop = await openShop()
    await shop.write(write)
    await assert.rejects(shop.ci.createService({ spec: web(replicas(1)) }), text)
  }
})

test('large specs cannot pile up in the history', async () => {
  const shop = await openShop()
  const fill = async (name: string) => {
    const { id } = await shop.ci.createService({ spec: shopService(name) })
    for (const letter of 'abcdefghij')
      await update(
        shop,
        id,
        shopService(name, { container: { Args: times(2, () => letter.repeat(60_000)) } }),
      )
    await update(shop, id, shopService(name))
  }
  for (let at = 0; at < 13; at++) await fill(`shop_${at}`)
  await assert.rejects(
    fill('shop_13').then(() => fill('shop_14')),
    /of earlier specs, but may have 16 MiB/,
  )
})

test('refusing a million replicas costs about as much as refusing a hundred', async () => {
  const shop = await openShop()
  const cost = async (count: number) => {
    const services = times(50, (at) => shopService(`shop_web${at}`, replicas(count)))
    const stack = { services, networks: [], configs: [], secrets: [], dependencies: [] }
    const before = process.cpuUsage()
    await assert.rejects(
      shop.ci.deployStack({ name: 'shop', stack, prune: false, dryRun: true }),
      /but may have 100 tasks/,
    )
    return process.cpuUsage(before).user
  }
  const [few, many] = [await cost(100), await cost(999_999)]
  assert.ok(many < 20 * few, `${many} µs against ${few} µs`)
})
