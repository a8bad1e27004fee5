import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import type { DeploymentCheck } from '../../../../src/manager/deployments/check.js'
import type { Dependency } from '../../../../src/model/stacks/dependencies.js'
import type { TaskStatus } from '../../../../src/model/objects.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { ms, type Behaviour } from '../../../sim/orchestrator/harness.js'
import { fails, once, passesEarly, succeeds } from '../orchestrator/shop.js'
import { openStack, service } from './stack.js'

const site = { Labels: { 'skep.http': 'shop.test:80' } }
const crashesAfter = (endsAfterMs: number): Behaviour => ({ endsAfterMs, endState: TaskState.Failed })
const needs = {
  serviceName: 'app',
  dependsOn: 'migrate',
  condition: 'completed',
  required: true,
  restart: false,
} as const

/** Objects to each site with a broken image. That is final after `patienceMs`. */
const objectsTo =
  (isBroken: (image: string) => boolean, patienceMs = 0): DeploymentCheck =>
  ({ service: { spec }, checkedForMs }) => {
    if (!isBroken(spec.TaskTemplate?.ContainerSpec?.Image ?? '')) return undefined
    const cause = { kind: 'site', serviceName: spec.Name, text: 'it answers with 500' } as const
    return { cause, isFinal: checkedForMs >= patienceMs }
  }
const siteCheck = objectsTo((image) => image.endsWith(':500'), 15_000)

async function openShop(t: TestContext, behaviours: Readonly<Record<string, Behaviour>> = {}) {
  const shop = await openStack(t, behaviours, [siteCheck])
  const begin = (services: readonly ServiceSpec[], dependencies: readonly Dependency[] = []) =>
    shop.begin(services, dependencies, [], { rollsBack: true })
  return {
    ...shop,
    begin,
    deploy: (...args: Parameters<typeof begin>) => begin(...args).then(shop.verdict),
    scale: (name: string, Replicas: number) =>
      shop.update({ ...shop.named(name).spec, Mode: { Replicated: { Replicas } } }),
    tasksOf: (image: string) =>
      shop.h.store.view.tasks.list().filter(({ spec }) => spec.ContainerSpec?.Image === image),
    /** Changes the status of a service's newest live task. */
    report(name: string, status: Partial<TaskStatus>) {
      const task = shop.h.live(shop.named(name).id).at(-1) ?? assert.fail(name)
      return shop.h.write((tx) =>
        tx.update('tasks', task.id, {
          status: { ...task.status, applied: { atMs: tx.clusterMs }, ...status },
        }),
      )
    },
  }
}

for (const [image, behaviour] of Object.entries({
  'web:crash': fails,
  'web:typo': { refuses: 'rejected' },
  'web:500': {},
} as const)) {
  test(`${image} returns to its previous release, and the upgraded database stays`, async (t) => {
    const shop = await openShop(t, { [image]: behaviour })
    await shop.deploy([service('db:1'), service('web:1', site)])
    for (const _ of ['first', 'again']) {
      assert.equal(await shop.deploy([service('db:2'), service(image, site)]), 'failed rolled-back web')
      await shop.h.run(60_000)
      assert.deepEqual(shop.running(), ['db:2', 'web:1'])
      assert.match(
        shop.problems()[0]?.text ?? '',
        /has failed: web\b(?!.*web).*\. It was rolled back\. Already new: db$/,
      )
    }
    assert.deepEqual(
      [await shop.followRemedy(), shop.running(), shop.problems()],
      ['done', ['db:1', 'web:1'], []],
    )
  })
}

test('a service that fails after its own update is only restarted', async (t) => {
  const shop = await openShop(t, {
    'web:2': crashesAfter(20_000),
    'slow:3': fails,
  })
  await shop.deploy([service('web:1'), service('slow:1')])
  const slowly = {
    Mode: { Replicated: { Replicas: 2 } },
    UpdateConfig: { Parallelism: 1, Delay: 90_000 * ms },
  }
  await shop.begin([service('web:2'), service('slow:2', slowly)])
  await shop.h.run(10_000)
  shop.h.behaviours.set('web:2', fails)
  assert.equal(await shop.verdict(), 'failed crashed web')
  await shop.h.run(90_000)
  assert.equal(shop.named('web').spec.TaskTemplate?.ContainerSpec?.Image, 'web:2')

  assert.equal(await shop.deploy([service('web:3'), service('slow:3')]), 'failed rolled-back slow')
  await shop.h.run(30_000)
  shop.h.behaviours.set('web:3', fails)
  await shop.report('web', { state: TaskState.Failed })
  await shop.h.run(120_000)
  assert.equal(shop.named('web').spec.TaskTemplate?.ContainerSpec?.Image, 'web:3')
})

test('a service that another one has halted stays, unless its own new tasks fail', async (t) => {
  const shop = await openShop(t, { 'web:2': fails, 'worker:2': crashesAfter(20_000) })
  const slow = { Mode: { Replicated: { Replicas: 2 } }, UpdateConfig: { Parallelism: 1, Delay: 60_000 * ms } }
  const release = (tag: number) => [
    service(`web:${tag}`),
    service(`api:${tag}`, slow),
    service(`worker:${tag}`, slow),
  ]
  await shop.deploy(release(1))
  assert.equal(await shop.deploy(release(2)), 'failed rolled-back web')
  await shop.h.run(200_000)
  assert.deepEqual(shop.running(), ['api:1', 'api:2', 'web:1', 'worker:1', 'worker:1'])
})

test("a file's failure_action wins, and Docker's clients keep Docker's default", async (t) => {
  const shop = await openShop(t, { 'web:crash': fails })
  const deployWith = (image: string, FailureAction: string) =>
    openStack(t, { 'web:crash': fails }, [siteCheck]).then(async ({ deploy }) => {
      await deploy([service('web:1', site)])
      return deploy([service(image, { ...site, UpdateConfig: { FailureAction } })])
    })
  assert.equal(await deployWith('web:crash', 'pause'), 'failed paused web')
  assert.equal(await deployWith('web:500', 'pause'), 'failed site web')
  assert.equal(await deployWith('web:500', 'rollback'), 'failed rolled-back web')

  await shop.deploy([service('web:1')])
  await shop.deploy([service('web:crash')])
  await shop.update(
    service('web:crash', { TaskTemplate: { ForceUpdate: 1, ContainerSpec: { Env: ['A=1'] } } }),
  )
  await shop.h.run(60_000)
  assert.equal(shop.named('web').updateStatus?.state, 'paused')
})

test('a service does not return to a release that has never worked, and a new site stays', async (t) => {
  const shop = await openShop(t, { 'web:1': fails, 'web:2': fails })
  await shop.deploy([service('web:1')])
  assert.equal(await shop.deploy([service('web:2')]), 'failed paused web')
  await shop.deploy([service('web:3')])
  assert.equal(await shop.deploy([service('web:500', site)]), 'failed site web')
})

test('a release that is deployed twice before its verdict is still unproven', async (t) => {
  for (const image of ['web:crash', 'web:500']) {
    const shop = await openShop(t, { 'web:crash': fails })
    await shop.deploy([service('web:1', site)])
    await shop.begin([service(image, site)])
    await shop.h.run(600)
    assert.equal(await shop.deploy([service(image, site)]), 'failed rolled-back web')
    assert.deepEqual([await shop.followRemedy(), shop.running()], ['done', ['web:1']])
  }
})

test('a reboot fails neither a release nor its return', async (t) => {
  const shop = await openShop(t, { 'db:2': { startMs: 20_000 }, 'db:crash': fails })
  const rebootAndJudge = async () => {
    await shop.h.run(10_000)
    await shop.h.reboot()
    return [await shop.verdict(), ...shop.running()]
  }
  await shop.deploy([service('db:1')])
  await shop.begin([service('db:2')])
  assert.deepEqual(await rebootAndJudge(), ['done', 'db:2'])
  await shop.begin([service('db:crash')])
  assert.deepEqual(await rebootAndJudge(), ['failed rolled-back db', 'db:2'])
})

test('a release may crash while its database starts, but not afterwards', async (t) => {
  for (const [afterwards, expected] of [
    [{}, ['done', 'app:2', 'db:2']],
    [fails, ['failed rolled-back app', 'app:1', 'db:2']],
  ] as const) {
    const shop = await openShop(t, { 'db:2': { listenMs: 12_000 }, 'app:2': fails })
    const needsDb = { ...needs, dependsOn: 'db', condition: 'started' } as const
    const release = (tag: number) => [service(`db:${tag}`), service(`app:${tag}`)]
    await shop.deploy(release(1), [needsDb])
    await shop.begin(release(2), [needsDb])
    await shop.h.run(10_000)
    assert.notDeepEqual(shop.tasksOf('app:2'), [])
    shop.h.behaviours.set('app:2', afterwards)
    assert.deepEqual([await shop.verdict(), ...shop.running()], expected)
  }
})

test('the verdict waits for each return, and a rollback in the middle of one succeeds', async (t) => {
  const shop = await openShop(t, { 'web:1': { startMs: 20_000 }, 'web:2': fails, 'worker:2': fails })
  const release = (tag: number) => [service(`web:${tag}`), service(`worker:${tag}`)]
  await shop.deploy(release(1))
  assert.match(await shop.deploy(release(2)), /^failed rolled-back/)
  assert.deepEqual(shop.running(), ['web:1', 'worker:1'])

  await shop.begin(release(2))
  await shop.h.run(10_000)
  assert.deepEqual([await shop.rollBack(), shop.running()], ['done', ['web:1', 'worker:1']])
  await shop.h.run(10_000)
  assert.deepEqual(shop.problems(), [])
})

test('the status says so if the previous release fails too', async (t) => {
  const shop = await openShop(t, { 'web:2': fails })
  await shop.deploy([service('web:1')])
  shop.h.behaviours.set('web:1', { refuses: 'failed' })
  assert.equal(await shop.deploy([service('web:2')]), 'failed paused web')
  assert.match(shop.attempt().cause?.text ?? '', /; its previous release fails too, so the new one is back$/)
})

test('a new leader takes back a site with errors, after another service has failed the deployment', async (t) => {
  const shop = await openShop(t, { 'worker:2': fails, 'web:500': { startMs: 20_000 } })
  await shop.deploy([service('web:1', site), service('worker:1')])
  assert.equal(
    await shop.deploy([service('web:500', site), service('worker:2')]),
    'failed rolled-back worker',
  )
  await shop.h.until('the new site', () => shop.running().includes('web:500'))
  await shop.h.run(15_000)
  await shop.h.changeLeader()
  // The errors began under the old leader, and that time counts.
  await shop.h.run(10_000)
  assert.deepEqual(shop.running(), ['web:1', 'worker:1'])
})

for (const startMs of [100, 20_000])
  test(`a site with errors returns after ${startMs} ms, although another service has failed first`, async (t) => {
    const shop = await openShop(t, { 'worker:2': fails, 'web:500': { startMs } })
    await shop.deploy([service('api:1', site), service('web:1', site), service('worker:1')])
    const release = [service('api:2', site), service('web:500', site), service('worker:2')]
    assert.equal(await shop.deploy(release), 'failed rolled-back worker')
    await shop.h.run(90_000)
    assert.deepEqual(shop.running(), ['api:2', 'web:1', 'worker:1'])
    assert.deepEqual([await shop.rollBack(), shop.problems()], ['done', []])
  })

test('a site of a failed deployment stays once it has worked, or while its database is down', async (t) => {
  const broken = new Set(['api:2'])
  const check = objectsTo((image) => broken.has(image))
  const shop = await openStack(t, { 'db:2': fails }, [check])
  const stopsFirst = { UpdateConfig: { Order: 'stop-first' } }
  const needsDb = { ...needs, serviceName: 'api', dependsOn: 'db', condition: 'started' } as const
  const deploy = (tag: number) =>
    shop.deploy(
      [service(`api:${tag}`, site), service(`db:${tag}`, stopsFirst), service(`web:${tag}`, site)],
      [needsDb],
      [],
      {
        rollsBack: true,
      },
    )
  await deploy(1)
  shop.h.behaviours.set('db:1', { refuses: 'failed' })
  assert.equal(await deploy(2), 'failed paused db')
  await shop.h.run(60_000)
  broken.add('web:2')
  await shop.operate('restart', shop.named('web').id)
  await shop.h.run(60_000)
  await shop.h.changeLeader()
  await shop.h.run(60_000)
  assert.deepEqual(shop.running(), ['api:2', 'web:2'])
})

test('the default adds no wait to a good release', async (t) => {
  const shop = await openShop(t, { 'web:2': passesEarly })
  await shop.deploy([service('web:1')])
  await shop.begin([service('web:2')])
  await shop.h.until('the verdict', () => shop.attempt().state === 'done', 7000)
})

test('all sites that answer with errors return together', async (t) => {
  const shop = await openShop(t)
  const release = (tag: number) => [service(`files:${tag}`, site), service(`web:${tag}`, site)]
  await shop.deploy(release(1))
  assert.match(await shop.deploy(release(500)), /^failed rolled-back/)
  assert.deepEqual(shop.running(), ['files:1', 'web:1'])
})

test('a rollback goes to the last working deployment, and a second one goes nowhere', async (t) => {
  const shop = await openShop(t, { 'web:crash': fails })
  const afterRollback = async () => [await shop.rollBack(), ...shop.running(), shop.problems().length]
  for (const tag of [1, 2, 'crash']) await shop.deploy([service(`web:${tag}`)])
  for (const _ of ['first', 'again']) assert.deepEqual(await afterRollback(), ['done', 'web:2', 0])
  for (const tag of [3, 3]) await shop.deploy([service(`web:${tag}`)])
  for (const _ of ['first', 'again']) assert.deepEqual(await afterRollback(), ['done', 'web:2', 0])
  await shop.update(service('web:4'))
  assert.deepEqual(await afterRollback(), ['done', 'web:2', 0])
})

for (const action of ['scale', 'stop', 'start', 'restart'] as const)
  test(`a ${action} does not keep a rollback from the release before`, async (t) => {
    const shop = await openShop(t)
    for (const tag of [1, 2]) await shop.deploy([service(`web:${tag}`)])
    for (const _ of ['first', 'again']) {
      if (action === 'start') await shop.operate('stop')
      await (action === 'scale' ? shop.scale('web', 2) : shop.operate(action))
      await shop.h.run(10_000)
      assert.equal(await shop.rollBack(), 'done')
      await shop.h.run(5000)
      if (action === 'stop') {
        assert.deepEqual(shop.running(), [])
        await shop.operate('start')
        await shop.h.run(5000)
      }
      assert.deepEqual(shop.running(), ['web:1'])
    }
  })

test('a failed rollback is tried again, as the remedy says', async (t) => {
  const shop = await openShop(t)
  for (const tag of [1, 2]) await shop.deploy([service(`web:${tag}`)])
  shop.h.behaviours.set('web:1', { refuses: 'failed' })
  assert.equal(await shop.rollBack(), 'failed rolled-back web')
  assert.deepEqual(shop.problems()[0]?.remedies, [{ text: 'Correct the cause, and repeat the rollback.' }])
  shop.h.behaviours.delete('web:1')
  assert.deepEqual([await shop.rollBack(), shop.running()], ['done', ['web:1']])
})

test('a site that is scaled before its result returns to the release before', async (t) => {
  const shop = await openShop(t)
  await shop.deploy([service('web:1', site)])
  await shop.begin([service('web:500', site)])
  await shop.h.until('a failed check', () => shop.attempt().cause !== undefined)
  await shop.scale('web', 2)
  assert.deepEqual([await shop.verdict(), shop.running()], ['failed rolled-back web', ['web:1', 'web:1']])
})

for (const next of ['web:crash', 'other/web:500'])
  test(`a site skips a release with errors when it returns from ${next}`, async (t) => {
    const shop = await openShop(t, { 'web:crash': fails })
    const web = (image: string) => [service(image, { Name: 'web', ...site })]
    await shop.deploy(web('web:1'))
    await shop.begin(web('web:500'))
    await shop.h.until('a failed check', () => shop.attempt().cause !== undefined)
    assert.equal(await shop.deploy(web(next)), 'failed rolled-back web')
    await shop.h.reboot()
    await shop.h.run(30_000)
    const [, interrupted] = shop.history()
    assert.deepEqual(
      [shop.running(), interrupted?.attempt?.state, interrupted?.attempt?.cause],
      [['web:1'], 'superseded', undefined],
    )
    assert.deepEqual([await shop.followRemedy(), shop.running()], ['done', ['web:1']])
  })

test('the suggested rollback leaves no problem about a volume that a failed release has added', async (t) => {
  const shop = await openShop(t, { 'web:500': { localMounts: [0] } })
  const Mounts = [{ Type: 'volume', Source: 'files', Target: '/data' }]
  const Labels = { ...site.Labels, 'skep.data': 'all' }
  await shop.deploy([service('db:1'), service('web:1', site)])
  await shop.deploy([
    service('db:2'),
    service('web:500', { Labels, TaskTemplate: { ContainerSpec: { Mounts } } }),
  ])
  await shop.h.run(10_000)
  const [, remedy] = shop.problems().find(({ kind }) => kind === 'deployment')?.remedies ?? []
  assert.equal(remedy?.command?.join(' '), 'skep rollback shop --leave-data web:/data')
  assert.deepEqual([await shop.rollBack(['web:/data']), shop.problems()], ['done', []])
})

test('a rollback that fails returns too, unless the site was down before it', async (t) => {
  for (const [outage, expected] of [
    [undefined, ['failed rolled-back web', 'web:3']],
    [{ sinceMs: 0 }, ['failed site web', 'web:500']],
  ] as const) {
    const shop = await openShop(t)
    for (const tag of [500, 3]) await shop.deploy([service(`web:${tag}`, site)])
    await shop.h.write((tx) => tx.update('services', shop.named('web').id, { outage }))
    assert.deepEqual([await shop.rollBack([], 1), ...shop.running()], expected)
  }
})

for (const [mode, how] of Object.entries({ service: once, job: { ...once, Mode: { ReplicatedJob: {} } } })) {
  const release = (tag: number) => [service(`migrate:${tag}`, how), service(`app:${tag}`)]

  for (const [what, second] of Object.entries({ succeeded: succeeds, failed: fails })) {
    test(`a rollback runs no old migration ${mode} after the new one has ${what}`, async (t) => {
      const shop = await openShop(t, { 'migrate:1': succeeds, 'migrate:2': second, 'migrate:3': succeeds })
      for (const tag of [1, 2]) await shop.deploy(release(tag), [needs])
      shop.h.behaviours.set('migrate:1', fails)
      await shop.h.write((tx) => shop.tasksOf('migrate:1').forEach(({ id }) => tx.remove('tasks', id)))
      assert.equal(await shop.rollBack(), 'done')
      for (const action of ['stop', 'start', 'restart'] as const)
        await shop.operate(action).then(() => shop.h.run(20_000))
      await shop.h.changeLeader()
      assert.equal(await shop.deploy(release(1), [needs]), 'done')
      assert.deepEqual([shop.running(), shop.problems(), shop.tasksOf('migrate:1')], [['app:1'], [], []])

      assert.deepEqual([await shop.deploy(release(3), [needs]), shop.running()], ['done', ['app:3']])
      assert.deepEqual([shop.tasksOf('migrate:3').length, shop.tasksOf('migrate:1')], [1, []])
    })
  }

  test(`a migration ${mode} runs again when its release is deployed after a rollback`, async (t) => {
    const shop = await openShop(t, { 'migrate:1': succeeds, 'migrate:2': succeeds })
    for (const tag of [1, 2]) await shop.deploy(release(tag), [needs])
    await shop.rollBack()
    const [first] = shop.tasksOf('migrate:2')
    assert.equal(await shop.deploy(release(2), [needs]), 'done')
    assert.equal(shop.tasksOf('migrate:2').filter(({ id }) => id !== first?.id).length, 1)
    shop.h.behaviours.set('migrate:1', fails)
    assert.deepEqual([await shop.rollBack(), shop.running()], ['done', ['app:1']])
  })

  test(`the status names a migration ${mode} that has run before its dependent failed`, async (t) => {
    const shop = await openShop(t, { 'migrate:1': succeeds, 'migrate:2': succeeds, 'app:2': fails })
    for (const tag of [1, 2]) await shop.deploy(release(tag), [needs])
    await shop.h.run(10_000)
    assert.match(shop.problems()[0]?.text ?? '', /rolled back\. Already new: migrate$/)
  })

  test(`a fix does not wait behind a failed migration ${mode}, but scaling releases nothing`, async (t) => {
    const shop = await openShop(t, { 'migrate:1': succeeds, 'migrate:2': fails })
    for (const tag of [1, 2]) await shop.deploy(release(tag), [needs])
    const twice = { Mode: { Replicated: { Replicas: 2 } } }
    const runningAfter = (image: string) =>
      shop.update(service(image, twice)).then(() => shop.h.run(30_000).then(shop.running))
    assert.deepEqual(await runningAfter('app:2'), ['app:1', 'app:1'])
    assert.deepEqual(await runningAfter('app:fix'), ['app:fix', 'app:fix'])
  })
}

test('no rollback runs the old release of a set-up script, but the next deployment does', async (t) => {
  const shop = await openShop(t, { 'setup:1': succeeds, 'setup:2': fails })
  await shop.deploy([service('setup:1', once)])
  assert.equal(await shop.deploy([service('setup:2', once)]), 'failed paused setup')
  assert.deepEqual([await shop.rollBack(), shop.tasksOf('setup:1').length], ['done', 1])
  assert.deepEqual(
    [await shop.deploy([service('setup:1', once)]), shop.tasksOf('setup:1').length],
    ['done', 2],
  )
})
