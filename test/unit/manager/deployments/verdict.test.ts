import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { DeploymentCheck } from '../../../../src/manager/deployments/check.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { ms } from '../../../sim/orchestrator/harness.js'
import { fails, once, succeeds } from '../orchestrator/shop.js'
import { endTask, openStack, service } from './stack.js'

type Stack = Awaited<ReturnType<typeof openStack>>

const replicas = (Replicas: number) => ({ Mode: { Replicated: { Replicas } } })
const job = { Mode: { ReplicatedJob: {} } }
const needs = {
  serviceName: 'app',
  dependsOn: 'migrate',
  condition: 'completed',
  required: true,
  restart: false,
} as const
const migrations = { 'migrate:1': succeeds, 'migrate:2': fails }

test('a deployment is done as soon as its monitor period ends, also under a new leader', async (t) => {
  const { h, begin, attempt, running, problems } = await openStack(t)
  await begin([service('web:1')])
  await h.until('web', () => running().length === 1)
  await h.changeLeader()
  await h.run(4500)
  assert.deepEqual([attempt().state, problems().map(({ kind }) => kind)], ['running', ['deploying']])
  await h.run(650)
  assert.deepEqual([attempt().state, problems()], ['done', []])
})

test('a service that crashes every 3 s never converges, fails at its third crash, and may heal by itself', async (t) => {
  const { h, begin, attempt, problems, verdict } = await openStack(t, { 'web:1': { endsAfterMs: 3000 } })
  await begin([service('web:1')])
  for (let passedMs = 0; passedMs < 90_000; passedMs += 250) {
    assert.equal(problems().length, 1)
    if (passedMs === 9000) assert.equal(attempt().state, 'running')
    if (passedMs === 7000) await h.changeLeader()
    if (passedMs === 10_500) assert.equal(attempt().state, 'failed')
    await h.run(250)
  }
  h.behaviours.clear()
  await h.run(90_000)
  assert.deepEqual([await verdict(), problems()], ['failed crashed web', []])
})

for (const endsAfterMs of [200, 3000]) {
  test(`a worker that exits with 0 every ${endsAfterMs} ms is deployed, updated and healthy`, async (t) => {
    const run = { ...succeeds, endsAfterMs }
    const { h, deploy, problems } = await openStack(t, { 'work:1': run, 'work:2': run })
    const always = { ...replicas(3), TaskTemplate: { RestartPolicy: { Condition: 'any', Delay: 1000 * ms } } }
    for (const image of ['work:1', 'work:2']) assert.equal(await deploy([service(image, always)]), 'done')
    for (let look = 0; look < 100; look++) {
      await h.run(330)
      assert.deepEqual(problems(), [])
    }
  })
}

test('a deployment does not wait for restarts that cannot help', async (t) => {
  const shop = await openStack(t, { 'web:1': succeeds })
  const EndpointSpec = { Ports: [{ TargetPort: 80, PublishMode: 'host' }] }
  assert.equal(await shop.deploy([service('web:1', { EndpointSpec })]), 'failed exiting web')
  assert.equal(shop.h.tasks(shop.named('web').id).length, 1)
})

test('a deployment tries three times to get its image', async (t) => {
  const shop = await openStack(t, { 'app:1': { pullMs: 60_000 } })
  await shop.begin([service('app:1')])
  for (const kind of [undefined, undefined, 'image-denied']) {
    await endTask(shop, 'app', { state: TaskState.Rejected, err: 'unauthorized', failure: 'image' })
    await shop.h.run(1000)
    assert.equal(shop.attempt().cause?.kind, kind)
  }
})

test('the last crash of a bad release does not count against a repair with a slow pull', async (t) => {
  const shop = await openStack(t, { 'web:1': { startMs: 60_000 }, 'web:2': { pullMs: 45_000 } })
  await shop.begin([service('web:1')])
  await shop.h.run(1000)
  await Promise.all([shop.begin([service('web:2')]), endTask(shop, 'web', { state: TaskState.Failed })])
  assert.equal(await shop.verdict(), 'done')
})

test('an unhealthy task does not count against its repair', async (t) => {
  const shop = await openStack(t, { 'db:1': { startMs: 600_000 }, 'db:2': { pullMs: 45_000 } })
  await shop.begin([service('db:1')])
  await shop.h.run(1000)
  await endTask(shop, 'db', { failure: 'unhealthy' })
  assert.equal(await shop.deploy([service('db:2')]), 'done')
})

test('a new service whose tasks are rejected at once fails its deployment', async (t) => {
  const { deploy } = await openStack(t, { 'web:typo': { refuses: 'rejected' } })
  assert.equal(await deploy([service('web:typo')]), 'failed start-failed web')
})

for (const [refuses, count] of [
  ['start', 1],
  ['rejected', 2],
] as const) {
  test(`an update that continues past a returned slot fails its deployment, and the next one retries: ${refuses}`, async (t) => {
    const { h, deploy, running } = await openStack(t, { 'app:2': { refuses } })
    const UpdateConfig = { FailureAction: 'continue', Order: 'stop-first' }
    await deploy([service('app:1', { UpdateConfig })])
    const next = [service('app:2', { UpdateConfig, ...replicas(count) })]
    assert.match(await deploy(next), /^failed/)
    h.behaviours.delete('app:2')
    assert.equal(await deploy(next), 'done')
    assert.deepEqual(running(), Array(count).fill('app:2'))
  })
}

test('a deployment waits until its job has completed', async (t) => {
  const { deploy, running } = await openStack(t, { 'migrate:1': { ...succeeds, endsAfterMs: 20_000 } })
  assert.deepEqual([await deploy([service('migrate:1', job)]), running()], ['done', []])
})

for (const [mode, how] of Object.entries({ service: once, job: { ...once, ...job } })) {
  const release = (tag: number) => [
    service(`migrate:${tag}`, how),
    service(`app:${tag}`),
    service(`db:${tag}`),
  ]
  const meddlings: Record<string, (shop: Stack) => Promise<unknown>> = {
    'left alone': () => Promise.resolve(),
    'rolled back': (shop) => shop.update(service('migrate:2', how), 'previous'),
    removed: (shop) => shop.remove('migrate'),
  }
  for (const [what, meddle] of Object.entries(meddlings)) {
    for (const attempts of [1, 2]) {
      test(`a migration ${mode} that has failed ${attempts}x and is ${what} releases nobody, and the remedy works`, async (t) => {
        const shop = await openStack(t, migrations)
        await shop.deploy(release(1), [needs])
        for (let at = 0; at < attempts; at++)
          assert.match(await shop.deploy(release(2), [needs]), /^failed (paused|job-failed) migrate$/)
        await meddle(shop)
        await shop.h.run(60_000)
        assert.deepEqual(shop.running(), ['app:1', 'db:2'])
        assert.match(
          shop.problems()[0]?.text ?? '',
          /^deployment 2 of shop has failed: .*\. Already new: db\. Held back: app$/,
        )
        assert.equal(await shop.followRemedy(), 'done')
        assert.deepEqual([shop.running(), shop.problems()], [['app:1', 'db:1'], []])
      })
    }
  }
  for (const rollback of ['previous', 'none'] as const) {
    test(`the problem of a migration ${mode} ends when each service has gone back (rollback: ${rollback})`, async (t) => {
      const shop = await openStack(t, migrations)
      for (const tag of [1, 2]) await shop.deploy(release(tag), [needs])
      for (const spec of release(1)) await shop.update(spec, rollback)
      await shop.h.run(30_000)
      assert.deepEqual([shop.problems(), shop.named('app').waitsFor], [[], undefined])
    })
  }
}

test('a migration that succeeds after the verdict releases nobody until the next deployment', async (t) => {
  const { h, deploy, running } = await openStack(t, migrations)
  const release = (tag: number) => [service(`migrate:${tag}`, job), service(`app:${tag}`)]
  await deploy(release(1), [needs])
  assert.equal(await deploy(release(2), [needs]), 'failed job-failed migrate')
  h.behaviours.set('migrate:2', succeeds)
  await h.run(60_000)
  assert.deepEqual(running(), ['app:1'])
  assert.deepEqual([await deploy(release(2), [needs]), running()], ['done', ['app:2']])
})

test('a failure stops the other updates, unless its service was broken before', async (t) => {
  const { h, deploy, running, problems } = await openStack(t, { 'api:2': fails })
  const slow = { ...replicas(2), UpdateConfig: { Parallelism: 1, Delay: 60_000 * ms } }
  const webAfter = async (api: string, web: string) => {
    await deploy([service(api), service(web, slow)])
    await h.run(200_000)
    return running().filter((image) => image.startsWith('web'))
  }
  await webAfter('api:1', 'web:1')
  assert.deepEqual(await webAfter('api:2', 'web:2'), ['web:1', 'web:2'])
  assert.deepEqual(
    problems().map(({ services }) => services),
    [['api', 'web']],
  )
  assert.deepEqual(await webAfter('api:1', 'web:2'), ['web:2', 'web:2'])
  await webAfter('api:2', 'web:2')
  assert.deepEqual(await webAfter('api:2', 'web:3'), ['web:3', 'web:3'])
})

for (const [FailureAction, kind] of [
  ['pause', 'paused'],
  ['rollback', 'rolled-back'],
] as const) {
  test(`after a dozen ${kind} deployments, the remedy still leads to the last good one`, async (t) => {
    const shop = await openStack(t)
    await shop.deploy([service('web:good')])
    for (let tag = 0; tag < 12; tag++) {
      shop.h.behaviours.set(`web:${tag}`, fails)
      assert.equal(
        await shop.deploy([service(`web:${tag}`, { UpdateConfig: { FailureAction } })]),
        `failed ${kind} web`,
      )
    }
    assert.deepEqual([await shop.followRemedy(), shop.running(), shop.problems()], ['done', ['web:good'], []])
  })
}

test('another deployment or release supersedes a running one, but scaling does not', async (t) => {
  const { h, begin, update, verdict, history, problems } = await openStack(t)
  for (const image of ['web:1', 'web:2']) await begin([service(image)])
  await update(service('web:2', replicas(2)))
  assert.deepEqual([history()[0]?.attempt?.state, await verdict()], ['superseded', 'done'])
  await begin([service('web:3')])
  await update(service('web:4'))
  assert.equal(await verdict(), 'superseded changed web')
  await h.run(20_000)
  assert.deepEqual(problems(), [])
})

for (const [victim, MemoryBytes, expected] of [
  ['db', 0, 'failed memory web'],
  ['db', 2 ** 26, 'done'],
  ['web', 0, 'done'],
] as const) {
  test(`a deployment of web is ${expected} if ${victim} with the limit ${MemoryBytes} is killed for memory`, async (t) => {
    const shop = await openStack(t)
    const db = service('db:1', { TaskTemplate: { Resources: { Limits: { MemoryBytes } } } })
    await shop.deploy([db])
    await shop.begin([db, service('web:1')])
    await shop.h.run(2000)
    await endTask(shop, victim, { state: TaskState.Failed, failure: 'memory' })
    assert.equal(await shop.verdict(), expected)
  })
}

test("a feature's check delays the verdict, fails it, and decides when the stack is repaired", async (t) => {
  let isBroken = true
  const cause = { kind: 'site', serviceName: 'web', text: 'it answers 500' } as const
  const check: DeploymentCheck = ({ checkedForMs }) =>
    isBroken ? { cause, isFinal: checkedForMs > 20_000 } : undefined
  const { h, begin, problems } = await openStack(t, {}, [check])
  const textsLater = () => h.run(20_000).then(() => problems().map(({ text }) => text))
  await begin([service('web:1')])
  assert.deepEqual(await textsLater(), ['deployment 1 of shop waits for web: it answers 500'])
  assert.deepEqual(await textsLater(), ['deployment 1 of shop has failed: web: it answers 500'])
  isBroken = false
  assert.deepEqual(await textsLater(), [])
})

test('a deployment refuses the constraint that would stop a global service, but an update does not', async (t) => {
  const { h, deploy, update, running } = await openStack(t)
  const agent = (...Constraints: string[]) =>
    service('agent:1', { Mode: { Global: {} }, TaskTemplate: { Placement: { Constraints } } })
  await deploy([agent()])
  await assert.rejects(
    deploy([agent('node.role==wroker')]),
    /no node meets its constraints \(node.role==wroker\)/,
  )
  await update(agent('node.role==wroker'))
  await h.until('the stop', () => running().length === 0)
})

test('the remedy also works if the failed deployment has added a volume', async (t) => {
  const shop = await openStack(t, { 'web:2': fails })
  const VolumeOptions = { DriverConfig: { Options: { type: 'nfs', o: 'addr=nas', device: ':/a' } } }
  const Mounts = [{ Type: 'volume', Source: 'files', Target: '/data', VolumeOptions }]
  await shop.deploy([service('web:1')])
  await shop.deploy([service('web:2'), service('db:1', { TaskTemplate: { ContainerSpec: { Mounts } } })])
  assert.equal(shop.problems()[0]?.remedies[0]?.command?.at(-1), 'db:/data')
  assert.deepEqual([await shop.followRemedy(), shop.running()], ['done', ['web:1']])
  assert.deepEqual(
    shop.history().map(({ attempt }) => attempt?.state),
    ['done', 'failed', 'done'],
  )
})

test("a failed deployment's problem ends with its cause, although another service is still pending", async (t) => {
  const { h, deploy, update, problems } = await openStack(t, { 'web:1': fails })
  const Placement = { Constraints: ['node.labels.gpu==true'] }
  await deploy([service('web:1'), service('gpu:1', { TaskTemplate: { Placement } })])
  await update(service('web:2'))
  await h.run(20_000)
  assert.deepEqual(
    problems().map(({ services }) => services),
    [['gpu']],
  )
})

test('two services that swap their host ports run on and wait, until one is stopped and started', async (t) => {
  const { h, deploy, begin, running, operate } = await openStack(t)
  const on = (image: string, PublishedPort: number) =>
    service(image, { EndpointSpec: { Ports: [{ PublishedPort, TargetPort: 80, PublishMode: 'host' }] } })
  await deploy([on('a:1', 80), on('b:1', 81)])
  await begin([on('a:2', 81), on('b:2', 80)])
  await h.run(10_000)
  assert.deepEqual(running(), ['a:1', 'b:1'])
  for (const action of ['stop', 'start'] as const) await operate(action, 'a').then(() => h.run(5000))
  assert.deepEqual(running(), ['a:2', 'b:2'])
})

test('crashes after the monitor period reach only the status, and a longer period catches them', async (t) => {
  const late = { endsAfterMs: 8000, endState: TaskState.Failed } as const
  const { h, deploy, problems } = await openStack(t, { 'web:2': late, 'web:4': late })
  await deploy([service('web:1')])
  assert.equal(await deploy([service('web:2')]), 'done')
  await h.run(30_000)
  assert.deepEqual(
    problems().map(({ kind }) => kind),
    ['service'],
  )
  await deploy([service('web:3')])
  assert.match(await deploy([service('web:4', { UpdateConfig: { Monitor: 20_000 * ms } })]), /^failed/)
})
