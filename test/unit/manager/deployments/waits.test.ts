// How long the daily commands wait, by the simulated clock.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { judgeReplicas } from '../../../../src/manager/deployments/service-verdict.js'
import { judgeDeployment } from '../../../../src/manager/deployments/verdict.js'
import { statusTimeMs } from '../../../../src/manager/orchestrator/spec.js'
import { findOpenDeployment } from '../../../../src/manager/policy/deployments.js'
import type { Dependency } from '../../../../src/model/stacks/dependencies.js'
import type { Stage } from '../../../../src/model/stacks/deployment.js'
import type { Task } from '../../../../src/model/objects.js'
import {
  hasCompleted,
  hasFailed,
  isDead,
  isRunning,
  findNewestTask,
} from '../../../../src/model/tasks/task-predicates.js'
import type { Behaviour } from '../../../sim/orchestrator/harness.js'
import { fails, once, succeeds } from '../orchestrator/shop.js'
import { openStack, service } from './stack.js'

type Stack = Awaited<ReturnType<typeof openStack>>

const monitorMs = 5000
const slow: Behaviour = { startMs: 2000 }
const port = { EndpointSpec: { Ports: [{ TargetPort: 80, PublishMode: 'host' }] } }
const waitsFor = (serviceName: string, dependsOn: string, condition: Dependency['condition']) =>
  ({ serviceName, dependsOn, condition, required: true, restart: false }) as const
const chain = [waitsFor('migrate', 'db', 'healthy'), waitsFor('web', 'migrate', 'completed')]
const release = (tag: number) => [
  service(`db:${tag}`),
  service(`migrate:${tag}`, once),
  service(`web:${tag}`),
]
const programs = Object.fromEntries(
  [1, 2].flatMap(
    (tag) =>
      [
        [`db:${tag}`, slow],
        [`migrate:${tag}`, succeeds],
        [`web:${tag}`, slow],
      ] as const,
  ),
)

const tasksOf = ({ h, named }: Stack, name: string) => h.store.view.tasks.by('service', named(name).id)
const newest = (shop: Stack, name: string) => findNewestTask(tasksOf(shop, name)) ?? assert.fail(name)
const startedAtMs = ({ status }: Task) => status.container?.startedAtMs ?? assert.fail('it has not started')

/** Asserts that `atMs` follows `causeMs` after no more than a few commits, and one pause of a busy loop. */
function assertFollows(atMs: number, causeMs: number, limitMs = 60): void {
  assert.ok(atMs >= causeMs && atMs - causeMs <= limitMs, `${atMs - causeMs} ms later`)
}

/** Returns the cluster time at which a condition comes true. */
async function timeOf({ h }: Stack, condition: () => boolean): Promise<number> {
  await h.until(String(condition), condition)
  return h.store.clock.nowMs()
}

function hasReached({ h: { store } }: Stack, stage: Stage): boolean {
  const deployment = findOpenDeployment(store.view, 'shop') ?? assert.fail('no deployment')
  return judgeDeployment(store.view, deployment, store.clock.nowMs(), stage).state === 'done'
}

test('each level of depends_on starts at once, and the watch ends a monitor period after the last task is ready', async (t) => {
  const shop = await openStack(t, programs)
  for (const tag of [1, 2]) {
    await shop.begin(release(tag), chain)
    for (const [name, dependency, isReady] of [
      ['migrate', 'db', isRunning],
      ['web', 'migrate', hasCompleted],
    ] as const) {
      const goesOnMs = await timeOf(shop, () => shop.named(name).waitsFor === undefined)
      assert.ok(isReady(newest(shop, dependency)))
      assertFollows(goesOnMs, statusTimeMs(newest(shop, dependency)))
    }
    await timeOf(shop, () => hasReached(shop, 'started'))
    assert.equal(isRunning(newest(shop, 'web')), false)
    assertFollows(await timeOf(shop, () => hasReached(shop, 'serving')), statusTimeMs(newest(shop, 'web')))
    assert.equal(await shop.verdict(), 'done')
    assertFollows(shop.h.store.clock.nowMs(), statusTimeMs(newest(shop, 'web')) + monitorMs, 20)
  }
})

test('a plain depends_on waits for the container, but not for its health check', async (t) => {
  const shop = await openStack(t, programs)
  for (const tag of [1, 2]) {
    await shop.begin([service(`db:${tag}`), service(`web:${tag}`)], [waitsFor('web', 'db', 'started')])
    await timeOf(shop, () => shop.named('web').waitsFor === undefined)
    assertFollows(shop.h.env.nowMs(), startedAtMs(newest(shop, 'db')))
    await shop.verdict()
  }
})

test('a container that has exited at once has never served', async (t) => {
  const reports = { container: { containerId: 'c', pid: 0, exitCode: 1 } }
  const shop = await openStack(t, { 'web:1': { endsAfterMs: 100, reports } })
  await shop.begin([service('web:1')])
  await timeOf(shop, () => tasksOf(shop, 'web').some(isRunning))
  assert.equal(hasReached(shop, 'serving'), false)
})

test('a server does not serve before it listens', async (t) => {
  const shop = await openStack(t, { 'web:1': { listenMs: 1000 } })
  await shop.begin([service('web:1', port)])
  const servesMs = await timeOf(shop, () => hasReached(shop, 'serving'))
  assert.equal(newest(shop, 'web').status.portWait, undefined)
  assertFollows(servesMs, statusTimeMs(newest(shop, 'web')))
})

for (const tag of [1, 2])
  test(`release ${tag} fails if it crashes two seconds after it has begun to serve`, async (t) => {
    const shop = await openStack(t, { [`web:${tag}`]: { ...slow, endsAfterMs: 2000 } })
    if (tag === 2) await shop.deploy([service('web:1')])
    assert.match(await shop.deploy([service(`web:${tag}`)]), /^failed \S+ web$/)
  })

test("a jump of a node's clock does not shorten the watch", async (t) => {
  const reports = { container: { containerId: 'c', pid: 1, exitCode: 0, startedAtMs: 0 } }
  const shop = await openStack(t, { 'web:1': { endsAfterMs: 2000, reports } })
  assert.equal(await shop.deploy([service('web:1')]), 'failed crashed web')
})

test('a release that is replaced during its watch is a target for rollbacks, but only if it has served', async (t) => {
  const shop = await openStack(t, { 'web:2': slow, 'web:3': slow })
  await shop.deploy([service('web:1')])
  await shop.begin([service('web:2')])
  await timeOf(shop, () => hasReached(shop, 'serving'))
  await shop.begin([service('web:3')])
  assert.deepEqual([shop.history()[1]?.attempt?.state, shop.attempt().lastGood], ['superseded', 2])
  await timeOf(shop, () => hasReached(shop, 'started'))
  await shop.begin([service('web:4')])
  assert.equal(shop.attempt().lastGood, 2)
})

test('an automatic rollback is reported as soon as the old release is healthy again', async (t) => {
  const shop = await openStack(t, { 'web:1': slow, 'web:2': fails })
  await shop.deploy([service('web:1')])
  const verdict = await shop.deploy([service('web:2', { UpdateConfig: { FailureAction: 'rollback' } })])
  assert.deepEqual([verdict, shop.running()], ['failed rolled-back web', ['web:1']])
  assert.equal(shop.named('web').updateStatus?.state, 'rollback_completed')
  assertFollows(shop.h.store.clock.nowMs(), statusTimeMs(newest(shop, 'web')) + monitorMs)
})

test('a rollback ends with its monitor period, and fails if its release crashes', async (t) => {
  const shop = await openStack(t, { 'web:1': slow, 'web:2': { endsAfterMs: 2000 } })
  for (const tag of [1, 2, 3]) await shop.deploy([service(`web:${tag}`)])
  const numberOf = (image: string) =>
    shop.history().find(({ services }) => services[0]?.TaskTemplate?.ContainerSpec?.Image === image)
      ?.number ?? 0
  assert.deepEqual(
    [await shop.rollBack([], numberOf('web:1')), shop.running(), shop.problems()],
    ['done', ['web:1'], []],
  )
  assertFollows(shop.h.store.clock.nowMs(), statusTimeMs(newest(shop, 'web')) + monitorMs)
  assert.match(await shop.rollBack([], numberOf('web:2')), /^failed/)
})

test('a stop, a start, a restart and a scaling wait only for the monitor period of the tasks that they start', async (t) => {
  const shop = await openStack(t, programs)
  await shop.deploy(release(1), chain)
  const { view, clock } = shop.h.store
  const isDone = () =>
    view.services.list().every((one) => judgeReplicas(view, one, clock.nowMs()).state === 'done')
  const scale = (Replicas: number) => shop.update(service('web:1', { Mode: { Replicated: { Replicas } } }))
  for (const [command, running, waitMs] of [
    [() => shop.operate('stop'), 0, 0],
    [() => shop.operate('start'), 2, monitorMs],
    [() => shop.operate('restart'), 2, monitorMs],
    [() => scale(3), 4, monitorMs],
    [() => scale(1), 2, 0],
  ] as const) {
    const before = view.tasks.list().filter(isRunning)
    await command()
    await timeOf(shop, isDone)
    const after = view.tasks.list().filter(isRunning)
    assert.equal(after.length, running)
    assert.notDeepEqual(after, before)
    assertFollows(clock.nowMs(), Math.max(...view.tasks.list().map(statusTimeMs)) + waitMs)
  }
})

test('a restart that brings a new release watches it', async (t) => {
  const shop = await openStack(t, { 'web:2': fails })
  await shop.deploy([service('web:1')])
  await shop.update(service('web:2'))
  await shop.operate('restart')
  const { view, clock } = shop.h.store
  await timeOf(shop, () => judgeReplicas(view, shop.named('web'), clock.nowMs()).state !== 'running')
  assert.ok(tasksOf(shop, 'web').some(hasFailed))
})

for (const actions of [['restart'], ['stop', 'start']] as const)
  test(`a ${actions.at(-1)} watches a release that has never worked`, async (t) => {
    const shop = await openStack(t, { 'web:1': { endsAfterMs: 2000 } })
    assert.equal(await shop.deploy([service('web:1')]), 'failed crashed web')
    const { view, clock } = shop.h.store
    const stateOf = () => judgeReplicas(view, shop.named('web'), clock.nowMs()).state
    for (const action of actions) {
      await shop.operate(action)
      await timeOf(shop, () => stateOf() !== 'running')
    }
    assert.equal(stateOf(), 'failed')
  })

test('a dependency stops as soon as its dependents have, and removed tasks go at once', async (t) => {
  const shop = await openStack(t, { 'web:1': { stopMs: 1010 } })
  await shop.deploy([service('db:1'), service('web:1')], [waitsFor('web', 'db', 'started')])
  await shop.operate('stop')
  const stopsMs = await timeOf(shop, () => shop.h.live(shop.named('db').id).length === 0)
  assert.ok(isDead(newest(shop, 'web')))
  assertFollows(stopsMs, statusTimeMs(newest(shop, 'web')), 10)
  await shop.h.run(1000)
  const removedMs = shop.h.store.clock.nowMs()
  for (const name of ['web', 'db']) await shop.remove(name)
  assertFollows(await timeOf(shop, () => shop.h.store.view.tasks.size === 0), removedMs)
})

const crashes: Behaviour = { endsAfterMs: 100 }
const crashCount = (shop: Stack) => newest(shop, shop.attempt().cause?.serviceName ?? '').restart?.attempts

for (const [others, behaviour, spec, count] of [
  ['are up', {}, {}, 3],
  ['crash too', crashes, {}, 3],
  ['have passed their health check', { startMs: 3000 }, {}, 8],
  ['listen', { listenMs: 3000 }, port, 8],
  ['have completed', { ...succeeds, endsAfterMs: 3000 }, { Mode: { ReplicatedJob: {} } }, 8],
] as const)
  test(`a first deployment fails at the third crash after the other services ${others}`, async (t) => {
    const shop = await openStack(t, { 'web:1': crashes, 'db:1': behaviour })
    assert.match(await shop.deploy([service('web:1'), service('db:1', spec)]), /^failed crashed/)
    assert.equal(crashCount(shop), count)
    const lastMs = Math.max(...shop.h.store.view.tasks.list().filter(hasFailed).map(statusTimeMs))
    assertFollows(shop.h.store.clock.nowMs(), lastMs)
  })

for (const [when, behaviour, spec, dependencies, forMs] of [
  ['listens, without depends_on', { listenMs: 22_000 }, port, [], 22_000],
  ['that listens at once has loaded its data', {}, {}, [waitsFor('web', 'db', 'started')], 15_000],
] as const)
  test(`a service may crash until a slow database ${when}`, async (t) => {
    const shop = await openStack(t, { 'web:1': crashes, 'db:1': behaviour })
    await shop.begin([service('web:1'), service('db:1', spec)], dependencies)
    await shop.h.run(forMs)
    shop.h.behaviours.delete('web:1')
    assert.equal(await shop.verdict(), 'done')
  })
