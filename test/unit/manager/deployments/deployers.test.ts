// The leader carries out a deployer's orders long after their request, and must still apply the deployer's rules.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createControl } from '../../../../src/manager/control/index.js'
import { maxViolations } from '../../../../src/manager/deployer-rules/rule.js'
import { confined } from '../../../../src/model/access/access.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { fails } from '../orchestrator/shop.js'
import { openStack, service } from './stack.js'

const privileged = { TaskTemplate: { ContainerSpec: { CapabilityAdd: ['ALL'] } } }
const published = { EndpointSpec: { Ports: [{ PublishedPort: 443, TargetPort: 80 }] } }
const replicas = (Replicas: number) => ({ Mode: { Replicated: { Replicas } } })
const rollsBack = { UpdateConfig: { FailureAction: 'rollback', Monitor: 3600e9 } }
const ofDeployer = (image: string, more: ServiceSpec = {}) => confined(service(image, more))

for (const [what, grant, before, outcome] of [
  ['nothing that needs a grant', 'port=443', {}, /^shop_web:1 .*roll/],
  ['a revoked port', 'port=443', published, /^shop_web:2 .*not rolled back.*it publishes port 443/],
  [
    'tasks above the limit',
    'tasks=101',
    replicas(101),
    /^shop_web:2 .*not rolled back.*would have 101 tasks/,
  ],
] as const)
  test(`an automatic rollback to a spec with ${what}`, async (t) => {
    const { h, asDeployer, deploy, begin, named } = await openStack(t, { 'shop_web:2': fails })
    await asDeployer([grant], async () => {
      await deploy([ofDeployer('shop_web:1', before)])
      // A rollback would leave out a port that the release has only closed.
      const moved = before === published && { EndpointSpec: { Ports: [{ TargetPort: 80 }] } }
      await begin([ofDeployer('shop_web:2', { ...rollsBack, ...moved })])
    })
    await h.run(30_000)
    const { spec, updateStatus } = named('shop_web')
    assert.match(`${spec.TaskTemplate?.ContainerSpec?.Image} ${updateStatus?.message}`, outcome)
  })

const rule = (host: string) => ({ 'traefik.http.routers.blog.rule': `Host(\`${host}\`)` })
const headers = Object.fromEntries(
  Array.from({ length: maxViolations }, (_, at) => [`traefik.http.middlewares.m${at}.compress`, 'true']),
)

for (const [what, before, after, image] of [
  ['the same revoked label', { Labels: rule('shop.org') }, rule('shop.org'), 'shop_web:1'],
  ['another value of a revoked label', { Labels: rule('blog.org') }, rule('shop.org'), 'shop_web:2'],
  ['a revoked port behind many revoked labels', { Labels: headers, ...published }, headers, 'shop_web:2'],
] as const)
  test(`an automatic rollback to ${what} ends with ${image}`, async (t) => {
    const { h, asDeployer, deploy, begin, named } = await openStack(t, { 'shop_web:2': fails })
    await asDeployer(['label=traefik', 'port=443'], async () => {
      await deploy([ofDeployer('shop_web:1', before)])
      await begin([ofDeployer('shop_web:2', { ...rollsBack, Labels: after })])
    })
    await h.run(30_000)
    assert.equal(named('shop_web').spec.TaskTemplate?.ContainerSpec?.Image, image)
  })

for (const kind of ['secret', 'network'] as const)
  test(`an automatic rollback restores no revoked ${kind}`, async (t) => {
    const { h, asDeployer, update, named } = await openStack(t, { 'shop_web:2': fails })
    const admin = createControl(h.env, h.store)
    const creating =
      kind === 'secret'
        ? admin.createSecret({ spec: { Name: 'shared', Data: 'eA==' } })
        : admin.createNetwork({ spec: { Name: 'shared', Driver: 'overlay' } })
    const [{ id }] = await Promise.all([creating, h.run(5)])
    const Secrets = [{ SecretID: id, SecretName: 'shared', File: { Name: 'key' } }]
    const TaskTemplate = kind === 'secret' ? { ContainerSpec: { Secrets } } : { Networks: [{ Target: id }] }
    await Promise.all([
      admin.createService({ spec: ofDeployer('shop_web:1', { TaskTemplate }) }),
      h.run(30_000),
    ])
    await asDeployer([`${kind}=shared`], () => update(ofDeployer('shop_web:2', rollsBack)))
    await h.run(30_000)
    const { spec, updateStatus } = named('shop_web')
    assert.equal(spec.TaskTemplate?.ContainerSpec?.Image, 'shop_web:2')
    assert.match(updateStatus?.message ?? '', new RegExp(`not rolled back.*has no ${kind} shared`))
  })

test("a prune leaves an administrator's service, even one with data", async (t) => {
  const { asDeployer, deploy, begin, verdict, running } = await openStack(t)
  const Mounts = [{ Type: 'bind', Source: '/srv/db', Target: '/data' }]
  await deploy([service('shop_old:1'), service('shop_db:1', { TaskTemplate: { ContainerSpec: { Mounts } } })])
  const { changes } = await asDeployer([], () => begin([ofDeployer('shop_web:1')]))
  const { action, note = '' } = changes.find(({ name }) => name === 'shop_db') ?? assert.fail()
  assert.match(`${action} ${note}`, /^leave only an administrator can change it/)
  assert.deepEqual([await verdict(), running()], ['done', ['shop_db:1', 'shop_web:1']])
})

test("a new service does not get the data of an administrator's service that a prune leaves", async (t) => {
  const { asDeployer, deploy, begin } = await openStack(t)
  const Mounts = [{ Type: 'volume', Source: 'shop_data', Target: '/data' }]
  await deploy([service('shop_db:1', { TaskTemplate: { ContainerSpec: { Mounts } }, ...published })])
  const renamed = ofDeployer('shop_new:1', { TaskTemplate: { ContainerSpec: { Mounts } } })
  await assert.rejects(
    asDeployer([], () => begin([renamed])),
    { code: 'FailedPrecondition', message: /shop_new\. Only an administrator can replace it/ },
  )
})

test('a prune leaves a service that an administrator has changed since the request', async (t) => {
  const { asDeployer, deploy, begin, update, verdict, attempt, named } = await openStack(t)
  await deploy([service('shop_old:1')])
  await asDeployer([], () => begin([ofDeployer('shop_new:1')]))
  await update(service('shop_old:1', privileged))
  assert.equal(await verdict(), 'done')
  assert.match(attempt().pruned[0]?.obstacle ?? '', /only an administrator can change it/)
  assert.ok(named('shop_old'))
})

test('a failed deployment brings back no service whose grant was revoked', async (t) => {
  const { h, asDeployer, deploy, begin, running, attempt } = await openStack(t, {
    'shop_new:1': { refuses: 'failed' },
  })
  await asDeployer(['port=443'], async () => {
    await deploy([ofDeployer('shop_old:1', published)])
    await begin([ofDeployer('shop_new:1', published)])
  })
  await h.run(60_000)
  assert.deepEqual([attempt().state, attempt().displaced, running()], ['failed', undefined, []])
})

test("a failed deployment brings back a renamed service beside an administrator's", async (t) => {
  const { h, asDeployer, deploy, begin, running } = await openStack(t, {
    'shop_new:1': { refuses: 'failed' },
  })
  await deploy([service('shop_db:1', privileged), service('shop_old:1', published)])
  await asDeployer(['port=443'], async () => {
    await begin([ofDeployer('shop_new:1', published)])
    await h.run(60_000)
  })
  assert.deepEqual(running(), ['shop_db:1', 'shop_old:1'])
})

test("a deployment does not start an administrator's service that is stopped", async (t) => {
  const { asDeployer, deploy, begin, operate, named } = await openStack(t)
  const db = service('shop_db:1', privileged)
  await deploy([db])
  await operate('stop', 'shop_db')
  await asDeployer([], () => begin([db, ofDeployer('shop_web:1')]))
  assert.equal(named('shop_db').isStopped, true)
})
