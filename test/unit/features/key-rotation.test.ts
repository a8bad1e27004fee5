import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { computeThumbprint } from '../../../src/features/https/manager/acme.js'
import { createRootCa } from '../../../src/ca/index.js'
import { restrictedView } from '../../../src/manager/access/restricted-view.js'
import { createRootRotationLoop } from '../../../src/manager/ca/root-rotation.js'
import { createCertificateLoop } from '../../../src/features/https/manager/certificate-loop.js'
import { createRetirementLoop } from '../../../src/features/https/manager/retirement-loop.js'
import { listStoredKeys, planNextStep } from '../../../src/manager/keys/inventory.js'
import { LoopRunner } from '../../../src/manager/loop/loop.js'
import { repositoryAccess, withNewKey } from '../../../src/model/backups/backups.js'
import { requireCluster } from '../../../src/model/cluster/cluster-of.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import { aTask, newObject } from '../../lib/fakes/builders.js'
import { FakeAcme, refusal } from '../../lib/fakes/fake-acme.js'
import { runFor } from '../../lib/fakes/run-for.js'
import { aSpec, Fixture } from '../manager/control/fixture.js'
import { managerParts } from '../../lib/features.js'

const [minute, hour] = [60_000, 3600_000]
const host = 'shop.test'
const running = { state: TaskState.Running, timestampMs: 0, message: '' }

/** A leader with a proxy, and a site whose certificate lives for nine hours. */
async function leader(t: TestContext) {
  const f = new Fixture({ parts: managerParts })
  const { env, store, control } = f
  const cluster = () => requireCluster(store.view)
  const acme = new FakeAcme(env, 9 * hour, () => computeThumbprint(cluster().acmeKeyPem ?? ''))
  await f.addCluster({ rootCa: { ...createRootCa(env), lastForcedRotation: 0 } })
  const proxy = await f.addService(aSpec({ Name: 'proxy', Labels: { 'skep.http.proxy': 'true' } }))
  await f.write((tx) =>
    tx.create('tasks', newObject(aTask({ id: 'p', serviceId: proxy.id, nodeId: 'n1', status: running }))),
  )
  const web = await f.addService(aSpec({ Labels: { 'skep.http': `${host}:80` } }))
  const loops = new LoopRunner(env, store, [
    createCertificateLoop(acme),
    createRetirementLoop(acme),
    createRootRotationLoop,
  ])
  loops.start()
  t.after(() => loops.stop())
  const run = (ms: number) => runFor(env, ms)
  const keys = () => listStoredKeys({ view: store.view, parts: managerParts }, env.nowMs())
  await run(minute)
  return {
    f,
    acme,
    services: { site: web, proxy },
    loops,
    run,
    cluster,
    waits: () => planNextStep(store.view, keys())?.waitsFor,
    remedies: () =>
      keys()
        .flatMap(({ refusals, remedies }) => [...refusals, ...remedies.map(({ text }) => text)])
        .join('\n'),
    /** Runs all steps but the last. The proxy's node appears only after the root has changed. */
    rotate: async () => {
      await control.rotateKeys({ step: 'root' })
      await run(1000)
      await f.addNode('n1', { description: { TLSInfo: { TrustRoot: cluster().rootCa.certPem } } })
      for (const step of ['swarm', 'managers', 'backups'] as const) await control.rotateKeys({ step })
    },
  }
}

test('a rotation closes the account, and revokes each valid certificate after its replacement', async (t) => {
  const { f, acme, run, rotate, waits, remedies, cluster } = await leader(t)
  await run(7 * hour)
  assert.deepEqual([acme.orders.length, acme.revoked], [2, []])
  const [{ url } = {}] = cluster().acmeAccounts ?? []
  await rotate()
  await assert.rejects(
    f.control.rotateKeys({ step: 'finish' }),
    /must close the old account.*needs a new certificate/,
  )
  await run(minute)
  assert.deepEqual([waits(), [...acme.closed], acme.revoked, acme.orders.length], [[], [url], [0, 1], 3])
  assert.match(remedies(), new RegExp(`accounturi=\\S+/${acme.orders[2]?.thumbprint}$`, 'm'))

  const { acmeKeyPem } = cluster()
  for (const step of ['swarm', 'finish', 'finish'] as const) await f.control.rotateKeys({ step })
  assert.deepEqual([waits(), cluster().acmeKeyPem], [undefined, acmeKeyPem])
})

test('the account at an earlier authority is closed too, and so is one that a thief could open', async (t) => {
  const { f, acme, run, rotate, cluster } = await leader(t)
  acme.records.set(host, [])
  await f.write((tx) =>
    tx.update('clusters', 'clusterid', {
      spec: { Labels: { 'skep.http.acme': 'https://ca.test/directory' } },
    }),
  )
  await rotate()
  await run(minute)
  assert.deepEqual(
    [...acme.closed].map((url) => new URL(url).host),
    ['acme-v02.api.letsencrypt.org', 'ca.test'],
  )
  assert.deepEqual(cluster().acmeAccounts, [])
})

test('the user hears of a thief who has changed the key of the account, and of a refused revocation', async (t) => {
  const { acme, run, rotate, waits, remedies } = await leader(t)
  acme.intercept = (kind) =>
    ['account', 'revokeCert'].includes(kind) ? refusal(400, 'malformed') : undefined
  await rotate()
  await run(minute)
  assert.deepEqual(waits(), [])
  assert.match(remedies(), /close the account https:\S+ A thief may have changed its key/)
  assert.match(remedies(), /revoke the certificate of shop.test that expires at/)
})

test('the next leader continues after an outage of the authority, and viewers see no old key', async (t) => {
  const { f, acme, loops, run, rotate, waits } = await leader(t)
  acme.intercept = () => refusal(503, 'serverInternal')
  await rotate()
  await run(5 * minute)
  assert.match(waits()?.join() ?? '', /^ACME account: \S+ fails: .*needs a new certificate: \S+ fails/)
  const viewer = {
    id: 'v',
    version: 1,
    createdAtMs: 0,
    updatedAtMs: 0,
    stacks: [],
    expiresAtMs: 0,
    fingerprint: '',
  }
  const seen = restrictedView({ ...viewer, role: 'view' }, f.store.view)
  assert.doesNotMatch(JSON.stringify([seen.clusters.list(), seen.certificates.list()]), /PRIVATE/)
  await loops.stop()
  acme.intercept = () => undefined
  loops.start()
  await run(2 * minute)
  assert.deepEqual([waits(), acme.closed.size, acme.revoked], [[], 1, [0]])
})

test('a certificate that a proxy may still serve is not revoked', async (t) => {
  const { f, acme, run, rotate, waits } = await leader(t)
  acme.records.set(host, [])
  await rotate()
  await run(5 * minute)
  assert.deepEqual(waits(), ["sites' keys: shop.test needs a new certificate: it has no A or AAAA record"])
  await f.write((tx) => tx.update('tasks', 'p', { status: { ...running, portWait: { kind: 'timed-out' } } }))
  acme.records.delete(host)
  await run(5 * minute)
  assert.match(waits()?.join() ?? '', /must be revoked: a proxy lacks the new one/)
  assert.deepEqual(acme.revoked, [])
  await f.write((tx) => tx.update('tasks', 'p', { status: running }))
  await run(2 * minute)
  assert.deepEqual([waits(), acme.revoked], [[], [0]])
})

for (const removed of ['site', 'proxy'] as const)
  test(`after the removal of the ${removed}, its certificate is revoked, and not ordered again`, async (t) => {
    const { f, acme, services, run, rotate, waits } = await leader(t)
    await f.control.removeService({ id: services[removed].id })
    await run(minute)
    await rotate()
    await run(minute)
    assert.deepEqual([waits(), acme.revoked, acme.orders.length], [[], [0], 1])
  })

test('no key of an order that was under way survives a rotation', async (t) => {
  const { f, acme, run, rotate, waits } = await leader(t)
  acme.intercept = (kind) => (kind === 'finalize' ? refusal(503, 'serverInternal') : undefined)
  await run(6 * hour + minute)
  const { order } = f.store.view.certificates.get(host) ?? {}
  await rotate()
  acme.intercept = () => undefined
  await run(2 * minute)
  assert.ok(order && f.store.view.certificates.get(host)?.issued?.keyPem !== order.keyPem)
  assert.deepEqual([waits(), acme.orders.length], [[], 3])
})

test('no other key is made while a node trusts the old root, and none while a manager is down', async (t) => {
  const { f, run, waits, cluster } = await leader(t)
  const status = { state: 'down', message: '', addr: '' } as const
  await f.addNode('stolen', { role: 'manager', status })
  await assert.rejects(
    f.control.rotateKeys({ step: 'root' }),
    /manager stolen is down, and would get the new keys/,
  )
  await f.write((tx) => tx.remove('nodes', 'stolen'))
  await f.addNode('off', { status })
  const { joinTokens } = cluster()
  await f.control.rotateKeys({ step: 'root' })
  await run(minute)
  assert.notEqual(cluster().joinTokens.manager, joinTokens.manager)
  await assert.rejects(f.control.rotateKeys({ step: 'swarm' }), /node off is down/)
  await assert.rejects(f.control.rotateKeys({ step: 'finish' }), /swarm must come before finish/)
  await f.write((tx) => tx.remove('nodes', 'off'))
  await run(1000)
  assert.deepEqual(waits(), [])
})

test('each backup key has its own directory, and the earlier ones stay within reach', () => {
  const first = { url: '/backups', key: 'one', credentials: '', image: '' }
  const second = withNewKey(first, 'two')
  const third = withNewKey(second, 'three')
  const place = ({ url, path, password }: ReturnType<typeof repositoryAccess>) => `${url}/${path} ${password}`
  assert.deepEqual(
    [0, 1, 2].map((generation) => place(repositoryAccess(third, 'swarm', generation))),
    [first, second, third].map((target) => place(repositoryAccess(target, 'swarm'))),
  )
  assert.match(`${second.url} ${third.url}`, /^\/backups\/(key-\w{8}) \/backups\/(?!\1)key-\w{8}$/)
})
