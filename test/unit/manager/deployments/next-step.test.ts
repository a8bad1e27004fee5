import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { pickNextStep } from '../../../../src/model/problems/problem-kinds.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { endTask, openStack, service } from './stack.js'

const crashes = { endsAfterMs: 100, endState: TaskState.Failed } as const
const rollsBack = { UpdateConfig: { FailureAction: 'rollback' } } as const
const deployAgain = 'Correct the cause, and repeat the deployment.'

type Shop = Awaited<ReturnType<typeof openStack>>

const listRemedies = (shop: Shop) =>
  shop.problems().flatMap(({ remedies }) => remedies.map(({ text, command }) => command?.join(' ') ?? text))

async function openShop(t: TestContext): Promise<Shop> {
  const shop = await openStack(t, { 'web:2': crashes })
  assert.equal(await shop.deploy([service('db:1'), service('web:1')]), 'done')
  return shop
}

test('a stack that has returned by itself gets no suggestion to roll back', async (t) => {
  const shop = await openShop(t)
  await shop.deploy([service('db:1'), service('web:2', rollsBack)])
  await shop.h.run(60_000)
  assert.deepEqual(listRemedies(shop), [deployAgain])
  assert.deepEqual([await shop.deploy([service('db:1'), service('web:3')]), shop.problems()], ['done', []])
})

test('a rollback is the alternative while another service keeps its new release', async (t) => {
  const shop = await openShop(t)
  await shop.deploy([service('db:2'), service('web:2', rollsBack)])
  await shop.h.run(60_000)
  assert.deepEqual(listRemedies(shop), [deployAgain, 'skep rollback shop'])
  assert.match(shop.problems()[0]?.remedies[1]?.text ?? '', /^Or return the rest of the stack/)
  assert.deepEqual([await shop.followRemedy(), shop.running()], ['done', ['db:1', 'web:1']])
})

test('no remedy returns to a previous release that fails too', async (t) => {
  for (const db of ['db:1', 'db:2']) {
    const shop = await openShop(t)
    shop.h.behaviours.set('web:1', crashes)
    await shop.deploy([service(db), service('web:2', rollsBack)], [], [], { overlapsUpdates: false })
    await shop.h.run(120_000)
    assert.deepEqual(listRemedies(shop), ['skep logs --tail 50 web', deployAgain])
  }
})

test('a rollback onto changed files is never the next step, and names its risk', async (t) => {
  const Mounts = [{ Type: 'volume', Source: 'files', Target: '/data' }]
  const db = (image: string) => [service(image, { TaskTemplate: { ContainerSpec: { Mounts } } })]
  const writes = { localMounts: [0], files: 'changed' } as const
  const shop = await openStack(t, { 'db:1': writes, 'db:2': { ...writes, ...crashes } })
  for (const image of ['db:1', 'db:2']) await shop.deploy(db(image), [], [], { rollsBack: true })
  await shop.h.run(60_000)
  const { remedies } = shop.problems()[0] ?? assert.fail()
  assert.deepEqual(
    pickNextStep(remedies).map(({ text }) => text),
    [deployAgain, 'Read its logs.'],
  )
  assert.match(remedies.at(-1)?.text ?? '', /^A rollback is risky\. An old image would start on files/)
})

test('a rollback that would open a site is never the next step, and names its risk', async (t) => {
  const shop = await openStack(t, { 'web:2': crashes })
  const site = { 'skep.http': 'a.test:80' }
  await shop.deploy([service('web:1', { Labels: site })])
  await shop.deploy([service('web:2', { Labels: { ...site, 'skep.http.allow': '10.0.0.0/8' } })])
  await shop.h.run(60_000)
  const { remedies } = shop.problems()[0] ?? assert.fail()
  assert.equal(remedies[0]?.text, deployAgain)
  assert.match(remedies.at(-1)?.text ?? '', /^A rollback is risky\. A site would lose/)
})

test('a task that is not ready sends its user to the logs, in a first deployment and in an update', async (t) => {
  for (const isUpdate of [false, true]) {
    const shop = await openStack(t, { 'web:2': { startMs: 600_000 } })
    if (isUpdate) await shop.deploy([service('web:1')])
    await shop.begin([service('web:2')])
    await shop.h.run(30_000)
    await endTask(shop, 'web', { failure: 'unhealthy', err: 'its health check has not passed yet' })
    assert.deepEqual(listRemedies(shop), ['skep logs --tail 50 web'])
  }
})

test('a failing service is listed before the services that depend on it', async (t) => {
  const shop = await openStack(t)
  const dependency = {
    serviceName: 'app',
    dependsOn: 'db',
    condition: 'started',
    required: true,
    restart: false,
  } as const
  await shop.deploy([service('app:1'), service('db:1')], [dependency])
  for (const name of ['app', 'db']) {
    shop.h.behaviours.set(`${name}:1`, crashes)
    await shop.h.report(shop.h.running(shop.named(name).id)[0]?.id ?? '', TaskState.Failed)
  }
  await shop.h.run(60_000)
  assert.deepEqual(
    shop.problems().map(({ services }) => services),
    [['db'], ['app']],
  )
})
