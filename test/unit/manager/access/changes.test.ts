import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkChanges } from '../../../../src/manager/access/changes.js'
import { confinedLabel } from '../../../../src/model/access/access.js'
import type { ServiceMode } from '../../../../src/model/spec/index.js'
import type { Tx } from '../../../../src/store/store.js'
import { aTask, newObject } from '../../../lib/fakes/builders.js'
import { shopService } from '../../../lib/attacks/escapes.js'
import { foreign, own, refusedFor, Shop } from './shop.js'

const denied = { code: 'PermissionDenied' }
const stackField = 'Labels[com.docker.stack.namespace]'
const plain = shopService('shop_web')
const privileged = shopService('shop_web', { container: { CapabilityAdd: ['CAP_SYS_ADMIN'] } })
const byAdministrator = refusedFor('TaskTemplate.ContainerSpec.CapabilityAdd[0]', /an administrator has set/)
const replicas = (Name: string, Replicas: number) => shopService(Name, { Mode: { Replicated: { Replicas } } })

/** Sends the leader an update of a service, as `ci`. */
function update(shop: Shop, id: string, more: Partial<Parameters<Shop['ci']['updateService']>[0]>) {
  const { version, spec } = shop.service(id)
  return shop.ci.updateService({ id, version, spec, registryAuthFrom: 'spec', rollback: 'none', ...more })
}

/** Makes any change in a transaction of `ci`, as a future write might. */
function change(shop: Shop, write: (tx: Tx) => unknown): Promise<void> {
  return shop.write((tx) => {
    write(tx)
    checkChanges({ tx, committed: shop.store.view, user: shop.user, sentLogins: [] })
  })
}

test('the leader refuses a spec in a creation, an update and a deployment, and stores nothing', async () => {
  const shop = await Shop.open()
  const stack = { services: [privileged], networks: [], secrets: [], configs: [], dependencies: [] }
  const refused = refusedFor('TaskTemplate.ContainerSpec.CapabilityAdd[0]')
  await assert.rejects(shop.ci.createService({ spec: privileged }), refused)
  for (const dryRun of [true, false])
    await assert.rejects(shop.ci.deployStack({ name: 'shop', stack, prune: false, dryRun }), refused)
  await assert.rejects(shop.ci.createService({ spec: shopService('web') }), refusedFor('Name'))
  assert.equal(shop.store.view.services.size, 0)
  const { id } = await shop.ci.createService({ spec: plain })
  const before = shop.service(id)
  await assert.rejects(update(shop, id, { spec: privileged }), refused)
  assert.equal(shop.service(id), before)
  await shop.ci.removeService({ id })
  await shop.admin.createService({ spec: privileged })
})

test("a deployer can neither change, remove nor restore an administrator's spec", async () => {
  const shop = await Shop.open()
  const web = await shop.addService(privileged)
  const { id } = web
  await assert.rejects(update(shop, id, { spec: plain }), byAdministrator)
  await assert.rejects(shop.ci.removeService({ id }), byAdministrator)
  await shop.update(web, plain)
  await assert.rejects(update(shop, id, { rollback: 'previous' }), byAdministrator)
  await assert.rejects(shop.ci.rollbackService({ id, revision: 1 }), byAdministrator)
  // A failed update would return to the previous spec.
  await assert.rejects(
    change(shop, (tx) => tx.update('services', id, { spec: replicas('shop_web', 1) })),
    byAdministrator,
  )
  await update(shop, id, { spec: replicas('shop_web', 1) })
})

test('a deployer cannot scale a service while a slot heals with a release that it may not have', async () => {
  const shop = await Shop.open()
  const { id } = await shop.addService(plain)
  const slotReleases = [{ spec: privileged, specVersion: 7 }]
  await assert.rejects(
    change(shop, (tx) => tx.update('services', id, { spec: replicas('shop_web', 2), slotReleases })),
    byAdministrator,
  )
})

test("a deployer's update has the nodes check the service, whose name may be an administrator's choice", async () => {
  const shop = await Shop.open()
  const { id } = await shop.addService(shopService('web'))
  await change(shop, (tx) => tx.update('services', id, { waitsFor: 'db' }))
  assert.equal(shop.service(id).spec.Labels?.[confinedLabel], undefined)
  await update(shop, id, { spec: replicas('web', 1) })
  assert.equal(shop.service(id).spec.Labels?.[confinedLabel], 'true')
})

test('an object cannot enter or leave the stack', async () => {
  const shop = await Shop.open()
  await shop.write((tx) => tx.update('users', 'ci', { stacks: ['shop', 'blog'] }))
  const blog = { 'com.docker.stack.namespace': 'blog' }
  const { id } = await shop.addService(plain)
  const zebra = await shop.addService(shopService('zebra_web', { Labels: foreign }))
  for (const Labels of [foreign, blog, {}])
    await assert.rejects(update(shop, id, { spec: { ...plain, Labels } }), refusedFor(stackField))
  await assert.rejects(update(shop, zebra.id, { spec: shopService('zebra_web') }), refusedFor(stackField))
  await assert.rejects(shop.ci.removeService(zebra), refusedFor(stackField))
  for (const [table, write] of [
    ['secrets', 'updateSecret'],
    ['configs', 'updateConfig'],
  ] as const) {
    const relabel = (Name: string, Labels: Record<string, string>) =>
      shop.ci[write]({ ...shop.get(table, `id-${Name}`), spec: { Name, Labels } })
    await assert.rejects(relabel('shop_key', blog), refusedFor(stackField, /must stay shop/))
    await assert.rejects(relabel('zebra_key', own), refusedFor(stackField))
    await assert.rejects(relabel('shop_key', { ...own, caddy: 'a' }), refusedFor('Labels[caddy]'))
    await relabel('shop_key', { ...own, team: 'a' })
  }
})

test("a deployer removes only its stack's networks, secrets and configs, even with a grant", async () => {
  const shop = await Shop.open('network=zebra_net', 'secret=zebra_key', 'config=zebra_key', 'host=shop.test')
  for (const [remove, name] of [
    ['removeNetwork', 'net'],
    ['removeSecret', 'key'],
    ['removeConfig', 'key'],
  ] as const) {
    await assert.rejects(shop.ci[remove]({ id: `zebra_${name}` }), refusedFor(stackField))
    await shop.ci[remove]({ id: `shop_${name}` })
  }
  await shop.control.createNetwork({ spec: { Name: 'skep-http', Driver: 'overlay' } })
  const site = await shop.ci.createService({
    spec: shopService('shop_web', { Labels: { 'skep.http': 'shop.test:80' } }),
  })
  await assert.rejects(shop.ci.createNetwork({ spec: { Name: 'public', Labels: own } }), refusedFor('Name'))
  await shop.ci.removeService(site)
  await assert.rejects(shop.ci.removeNetwork({ id: 'skep-http' }), refusedFor(stackField))
})

test('a stack has 100 tasks, or as many as its grant says', async () => {
  const shop = await Shop.open()
  await shop.addService({ ...replicas('zebra_web', 500), Labels: foreign })
  const { id } = await shop.ci.createService({ spec: replicas('shop_web', 60) })
  const tooMany = refusedFor('Mode', /would have 101 tasks, but may have 100.*skep user grant shop tasks=101/)
  await assert.rejects(shop.ci.createService({ spec: replicas('shop_db', 41) }), tooMany)
  await shop.ci.createService({ spec: replicas('shop_db', 40) })
  await assert.rejects(update(shop, id, { spec: replicas('shop_web', 61) }), tooMany)
  await shop.control.changeGrants({ stack: 'shop', add: ['tasks=101'], remove: [] })
  await update(shop, id, { spec: replicas('shop_web', 61) })
  // A stack above its limit can still be updated, and can shrink.
  await shop.control.changeGrants({ stack: 'shop', add: ['tasks=10'], remove: [] })
  await update(shop, id, { spec: { ...replicas('shop_web', 61), Labels: { ...own, team: 'a' } } })
  await update(shop, id, { spec: replicas('shop_web', 50) })
})

test('a job counts with its largest number, and a global service with every node', async () => {
  const shop = await Shop.open('tasks=2')
  for (const id of ['a', 'b', 'c']) await shop.addNode(id)
  const modes: readonly ServiceMode[] = [
    { ReplicatedJob: { MaxConcurrent: 4, TotalCompletions: 1 } },
    { ReplicatedJob: { MaxConcurrent: 1, TotalCompletions: 4 } },
    { Global: {} },
    { GlobalJob: {} },
  ]
  for (const Mode of modes)
    await assert.rejects(
      shop.ci.createService({ spec: shopService('shop_web', { Mode }) }),
      Mode.ReplicatedJob === undefined ? /would have 3 tasks/ : /would have 4 tasks/,
    )
})

test('a registry login stays only with its repository, unless the deployer has sent it', async () => {
  const shop = await Shop.open()
  const using = (Image: string) => shopService('shop_web', { container: { Image } })
  const loginAfter = async (...updates: Parameters<typeof update>[2][]) => {
    const { id } = await shop.addService(using('a.test/shop:1'), 'admin')
    for (const one of updates) await update(shop, id, one)
    const { registryAuth } = shop.service(id)
    await shop.control.removeService({ id })
    return registryAuth
  }
  const other = { spec: using('evil.test/shop:1'), registryAuth: 'own' }
  assert.equal(await loginAfter({ spec: using('a.test/shop:2') }), 'admin')
  assert.equal(await loginAfter({ spec: using('a.test/zebra:1') }), undefined)
  assert.equal(await loginAfter({ spec: other.spec }), undefined)
  assert.equal(await loginAfter(other), 'own')
  assert.equal(
    await loginAfter(other, { spec: using('evil.test/shop:2'), registryAuthFrom: 'previous-spec' }),
    undefined,
  )
  assert.equal(
    await loginAfter(other, { spec: using('a.test/shop:2'), registryAuthFrom: 'previous-spec' }),
    'admin',
  )
})

test("a deployer changes only its stack's tasks, uploads and records of volumes", async () => {
  const shop = await Shop.open('port=80')
  const volume = { type: 'volume', source: 'data', nodeId: 'n', hostname: 'n', mountedBy: [] } as const
  await shop.write((tx) => {
    for (const [id, labels] of Object.entries({ own, foreign, none: {} }))
      tx.create('tasks', newObject(aTask({ id, serviceAnnotations: { name: id, labels } })))
    tx.create('localVolumes', { id: 'v', ...volume, users: ['shop_db.1', 'zebra_db.1'] })
  })
  const refused: readonly ((tx: Tx) => unknown)[] = [
    (tx) => tx.update('tasks', 'foreign', { requested: { retry: true } }),
    (tx) => tx.update('tasks', 'none', { requested: { retry: true } }),
    (tx) =>
      tx.create('tasks', newObject(aTask({ id: 'new', serviceAnnotations: { name: 'a', labels: own } }))),
    (tx) => tx.update('localVolumes', 'v', { users: [] }),
    (tx) => tx.remove('localVolumes', 'v'),
    (tx) => tx.create('localVolumes', { id: 'new', ...volume, users: ['shop_db.1'] }),
    (tx) => tx.remove('stacks', 'shop'),
  ]
  for (const write of refused) await assert.rejects(change(shop, write), denied, String(write))
  await change(shop, (tx) => tx.update('tasks', 'own', { requested: { retry: true } }))
  await change(shop, (tx) => tx.update('localVolumes', 'v', { users: ['zebra_db.1'] }))
  const digest = `sha256:${'1'.repeat(64)}`
  await assert.rejects(shop.ci.uploadImage({ stack: 'zebra', digest }), denied)
  await shop.ci.uploadImage({ stack: 'shop', digest })
  await shop.write((tx) => tx.update('users', 'ci', { role: 'view' }))
  await assert.rejects(shop.ci.uploadImage({ stack: 'shop', digest: digest.replace('1', '2') }), denied)
})

test('a deployer changes neither grants, users, nodes, cluster volumes nor the swarm', async () => {
  const shop = await Shop.open()
  const node = await shop.addNode('a')
  const options = {
    Name: 'shop_v',
    Driver: 'csi',
    Labels: own,
    ClusterVolumeSpec: { AccessMode: { MountVolume: {} } },
  }
  for (const [table, write] of Object.entries({
    stacks: () => shop.ci.changeGrants({ stack: 'shop', add: ['port=22'], remove: [] }),
    users: () => shop.ci.removeUser({ name: 'ci' }),
    nodes: () => shop.ci.updateNode({ ...node, spec: { ...node.spec, Availability: 'drain' } }),
    volumes: () => shop.ci.createVolume({ options }),
    clusters: () => change(shop, (tx) => tx.update('clusters', 'clusterid', { dataPathPort: 1 })),
  }))
    await assert.rejects(write(), { ...denied, message: `ci may not change ${table} outside its stacks` })
})

test("an administrator cannot start a stack whose names a user's stack could have", async () => {
  const shop = await Shop.open()
  const inStack = (stack: string) => shopService('web', { Labels: { 'com.docker.stack.namespace': stack } })
  await assert.rejects(shop.admin.createService({ spec: inStack('shop_eu') }), { code: 'FailedPrecondition' })
  await shop.admin.createService({ spec: inStack('shop-eu') })
  await shop.admin.createService({ spec: { ...shopService('alone'), Labels: {} } })
  await shop.admin.removeService({ id: 'web' })
})
