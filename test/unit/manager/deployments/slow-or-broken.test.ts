// Releases that look broken and work, and releases that look fine and are broken.
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { buildEndpointRow } from '../../../../src/manager/dispatcher/networks/rows.js'
import { computeServiceState } from '../../../../src/manager/orchestrator/index.js'
import { latestClusterVersion } from '../../../../src/model/cluster/cluster-version.js'
import type { Dependency } from '../../../../src/model/stacks/dependencies.js'
import type { Task, TaskStatus } from '../../../../src/model/objects.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { isLive, findNewestTask } from '../../../../src/model/tasks/task-predicates.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { aNode } from '../../../lib/fakes/builders.js'
import { ms, type Behaviour } from '../../../sim/orchestrator/harness.js'
import { openStack, service } from './stack.js'

const crashes: Behaviour = { endsAfterMs: 300 }
const startsFirst = { UpdateConfig: { Parallelism: 1, Order: 'start-first' } }
const replicas = (Replicas: number) => ({ Mode: { Replicated: { Replicas } } })
const port = { EndpointSpec: { Ports: [{ TargetPort: 80 }] } }
const volume = {
  TaskTemplate: { ContainerSpec: { Mounts: [{ Type: 'volume', Source: 'files', Target: '/data' }] } },
}
const givesUp = {
  failure: 'unhealthy',
  err: 'its health check has not passed yet (last check: 503)',
} as const
const needs = (serviceName: string, dependsOn: string) =>
  ({ serviceName, dependsOn, condition: 'started', required: true, restart: false }) as const

async function openShop(t: TestContext, behaviours: Readonly<Record<string, Behaviour>>) {
  const shop = await openStack(t, behaviours)
  const { h } = shop
  const tasksOf = (image: string) =>
    h.store.view.tasks.list().filter(({ spec }) => spec.ContainerSpec?.Image === image)
  const newest = (image: string) => findNewestTask(tasksOf(image)) ?? assert.fail(image)
  const begin = (services: readonly ServiceSpec[], dependencies: readonly Dependency[] = []) =>
    shop.begin(services, dependencies, [], { rollsBack: true })
  return {
    ...shop,
    tasksOf,
    newest,
    begin,
    deploy: (...args: Parameters<typeof begin>) => begin(...args).then(shop.verdict),
    reason: (name: string) =>
      computeServiceState(h.store.view, shop.named(name), h.store.clock.nowMs()).reason,
    /** Amends the status of the newest task with this image, as its node would. */
    report(image: string, more: Partial<TaskStatus>) {
      const { id, status } = newest(image)
      return h.write((tx) => tx.update('tasks', id, { status: { ...status, ...more } }))
    },
    /** Returns how long it takes until a condition holds. */
    async time(condition: () => boolean) {
      const beganMs = h.env.monotonicMs()
      await h.until(String(condition), condition)
      return h.env.monotonicMs() - beganMs
    },
  }
}

function phaseOf(task: Task) {
  const network = { networkId: 'n', addresses: ['10.0.1.2/24'], aliases: [] }
  return buildEndpointRow(task, network, aNode({ id: 'node001' }))?.phase
}

for (const [kind, more, meanwhile] of [
  ['in a database', startsFirst, ['web:1']],
  ['in a volume', volume, []],
] as const)
  test(`a migration ${kind} that outlasts its health check finishes, and the deployment goes on`, async (t) => {
    const shop = await openShop(t, { 'web:2': { startMs: 55_000 } })
    await shop.deploy([service('web:1', more)])
    await shop.begin([service('web:2', more)])
    await shop.h.run(30_000)
    await shop.report('web:2', givesUp)
    assert.match(shop.reason('web'), /last check: 503/)
    await shop.h.run(20_000)
    assert.deepEqual([shop.attempt().state, shop.running()], ['running', meanwhile])
    assert.deepEqual(
      [await shop.verdict(), shop.running(), shop.tasksOf('web:2').length],
      ['done', ['web:2'], 1],
    )
  })

for (const dependencies of [[], [needs('web', 'redis')]])
  test(`web keeps its new password while Redis starts, with ${dependencies.length} depends_on`, async (t) => {
    const shop = await openShop(t, { 'redis:2': { listenMs: 15_000 }, 'web:2': crashes })
    const release = (tag: number) => [service(`redis:${tag}`), service(`web:${tag}`)]
    await shop.deploy(release(1), dependencies)
    await shop.begin(release(2), dependencies)
    await shop.h.run(11_000)
    await shop.report('redis:2', { portWait: { kind: 'timed-out' } })
    await shop.h.run(30_000)
    assert.ok((shop.newest('web:2').restart?.attempts ?? 0) > 6)
    await shop.h.report(shop.newest('redis:2').id, TaskState.Running)
    shop.h.behaviours.delete('web:2')
    assert.deepEqual([await shop.verdict(), shop.running()], ['done', ['redis:2', 'web:2']])
  })

for (const [recovers, verdict] of [
  [true, 'done'],
  [false, 'failed rolled-back web'],
] as const)
  test(`a new service with a closed port excuses crashes for a while: ${verdict}`, async (t) => {
    const shop = await openShop(t, { 'redis:1': { listenMs: 1e9 }, 'web:2': crashes })
    await shop.deploy([service('web:1')])
    await shop.begin([service('web:2'), service('redis:1')])
    await shop.h.run(10_000)
    await shop.report('redis:1', { portWait: { kind: 'timed-out', namesPort: true } })
    await shop.h.run(30_000)
    assert.equal(shop.attempt().state, 'running')
    if (recovers) shop.h.behaviours.delete('web:2')
    await shop.h.run(200_000)
    assert.equal(await shop.verdict(), verdict)
  })

test('a worker whose connection times out after its monitor period keeps its new password too', async (t) => {
  const shop = await openShop(t, { 'redis:2': { startMs: 55_000 }, 'worker:2': { endsAfterMs: 8000 } })
  await shop.deploy([service('redis:1'), service('worker:1')])
  await shop.begin([service('redis:2'), service('worker:2')])
  await shop.h.run(45_000)
  shop.h.behaviours.delete('worker:2')
  assert.deepEqual([await shop.verdict(), shop.running()], ['done', ['redis:2', 'worker:2']])
})

test('two services that each crash after a long start do not excuse each other forever', async (t) => {
  const shop = await openShop(t, {
    'web:2': { startMs: 70_000, refuses: 'failed' },
    'worker:2': { startMs: 80_000, refuses: 'failed' },
  })
  await shop.deploy([service('web:1'), service('worker:1')])
  await shop.begin([service('web:2'), service('worker:2')])
  await shop.h.run(300_000)
  assert.deepEqual([shop.attempt().state, shop.running()], ['failed', ['web:1', 'worker:1']])
})

for (const [what, behaviour] of [
  ['waits an hour for its next run', { endsAfterMs: 200, endState: TaskState.Complete }],
  ['cannot reach its registry', { pullMs: 1e9, pullError: 'the registry does not answer' }],
] as const)
  test(`a worker that ${what} excuses no crash`, async (t) => {
    const shop = await openShop(t, { 'web:2': crashes, 'worker:2': behaviour })
    const hourly = { TaskTemplate: { RestartPolicy: { Condition: 'any', Delay: 3600_000 * ms } } }
    await shop.deploy([service('web:1'), service('worker:1', hourly)])
    await shop.begin([service('web:2'), service('worker:2', hourly)])
    await shop.h.run(10_000)
    assert.deepEqual([shop.attempt().state, shop.running().includes('web:1')], ['failed', true])
  })

test('once a paused release has recovered, the next step is to finish its deployment', async (t) => {
  const shop = await openShop(t, {})
  await shop.deploy([service('web:1')])
  shop.h.behaviours.set('web:1', crashes).set('web:2', crashes)
  await shop.deploy([service('web:2')])
  await shop.h.run(10_000)
  const nextSteps = () => shop.problems().map(({ remedies }) => remedies[0]?.text)
  assert.deepEqual(nextSteps(), ['Read its logs.'])
  shop.h.behaviours.delete('web:2')
  await shop.h.run(30_000)
  assert.deepEqual(nextSteps(), ['web has recovered. Repeat the deployment to finish it.'])
  assert.deepEqual([await shop.deploy([service('web:2')]), shop.problems()], ['done', []])
})

test('a release that crashes twice and then works stays, and leaves no problem', async (t) => {
  const shop = await openShop(t, { 'web:2': crashes })
  await shop.deploy([service('web:1')])
  await shop.begin([service('web:2')])
  await shop.h.until('two crashes', () => shop.tasksOf('web:2').length === 3)
  shop.h.behaviours.delete('web:2')
  assert.deepEqual([await shop.verdict(), shop.running(), shop.problems()], ['done', ['web:2'], []])
})

test('a task whose health check can never pass gets connections, and excuses no later crash', async (t) => {
  const shop = await openShop(t, { 'redis:8': { startMs: 1e9 }, 'web:2': crashes })
  await shop.deploy([service('redis:7', volume), service('web:1')])
  await shop.begin([service('redis:8', volume), service('web:1')])
  await shop.h.run(30_000)
  assert.equal(phaseOf(shop.newest('redis:8')), 'starting')
  await shop.report('redis:8', givesUp)
  await shop.h.run(600_000)
  assert.deepEqual([shop.attempt().state, phaseOf(shop.newest('redis:8'))], ['running', 'started'])
  assert.equal(await shop.deploy([service('redis:8', volume), service('web:2')]), 'failed rolled-back web')
  assert.deepEqual(shop.tasksOf('redis:8').map(isLive), [true])
})

test('a release that has split a column and crashes stays on its files', async (t) => {
  const shop = await openShop(t, {
    'app:1': { localMounts: [0] },
    'app:2': { ...crashes, localMounts: [0], files: 'changed' },
  })
  await shop.deploy([service('app:1', volume)])
  assert.equal(await shop.deploy([service('app:2', volume)]), 'failed paused app')
  await shop.h.run(120_000)
  assert.deepEqual(shop.tasksOf('app:1').filter(isLive), [])
})

for (const [wait, start] of Object.entries({ 'health check': { startMs: 8000 }, port: { listenMs: 8000 } }))
  for (const count of [1, 5])
    test(`${count} replicas fail if they crash 2 s after 8 s for their ${wait}`, async (t) => {
      const shop = await openShop(t, { 'web:2': { ...start, endsAfterMs: 2000 } })
      const spec = { ...port, ...startsFirst, ...replicas(count) }
      assert.equal(await shop.deploy([service('web:2', spec)]), 'failed crashed web')
      await shop.deploy([service('web:1', spec)])
      const old = shop.tasksOf('web:1').map(({ id }) => id)
      assert.equal(await shop.deploy([service('web:2', spec)]), 'failed rolled-back web')
      assert.ok(shop.h.running(shop.named('web').id).filter(({ id }) => old.includes(id)).length >= count - 2)
    })

test('crashes after the monitor period count too, while the update goes on', async (t) => {
  const shop = await openShop(t, { 'web:2': { endsAfterMs: 8000 } })
  const spec = { ...replicas(3), UpdateConfig: { Parallelism: 1, Delay: 30_000 * ms } }
  await shop.deploy([service('web:1', spec)])
  assert.equal(await shop.deploy([service('web:2', spec)]), 'failed rolled-back web')
})

for (const changesLeader of [false, true])
  test(`a silent node proves nothing${changesLeader ? ', also to a new leader' : ''}`, async (t) => {
    const shop = await openShop(t, {})
    await shop.deploy([service('web:1')])
    await shop.begin([service('web:2')])
    await shop.h.until('web:2', () => shop.running().includes('web:2'))
    shop.h.silent.add('node001')
    if (changesLeader) await shop.h.changeLeader()
    await shop.h.run(8000)
    assert.deepEqual([shop.attempt().state, shop.named('web').updateStatus?.state], ['running', 'updating'])
    shop.h.behaviours.set('web:2', crashes)
    await shop.h.fail([shop.newest('web:2')])
    shop.h.silent.clear()
    await shop.h.setNodeState('node001', 'ready')
    assert.equal(await shop.verdict(), 'failed rolled-back web')
  })

for (const [policy, RestartPolicy, expected] of [
  ["the engine's back-off", { Condition: 'any' }, [100, 200, 400, 100]],
  ['the delay in its file', { Delay: 2000 * ms }, [2000, 2000, 2000, 2000]],
] as const)
  test(`a crashed task restarts after ${policy}`, async (t) => {
    const shop = await openShop(t, {})
    await shop.deploy([service('web:1', { TaskTemplate: { RestartPolicy } })])
    const delays = []
    for (const ranMs of [0, 1000, 1000, 10_000]) {
      await shop.h.run(ranMs)
      await shop.h.fail([shop.newest('web:1')])
      await shop.h.run(10)
      const { notBeforeMs = 0, clusterMs = 0 } = shop.newest('web:1')
      delays.push(Math.round(notBeforeMs - clusterMs))
      await shop.h.until('the restart', () => shop.running().length === 1)
    }
    assert.deepEqual(delays, expected)
  })

test('a plain crash is undone within two seconds, also beside a good release of another service', async (t) => {
  const shop = await openShop(t, { 'web:2': crashes })
  await shop.deploy([service('web:1', volume), service('worker:1')])
  await shop.begin([service('web:2', volume), service('worker:2')])
  await shop.h.until('the old task to stop', () => !shop.running().includes('web:1'))
  assert.ok((await shop.time(() => shop.running().includes('web:1'))) < 2000)
})

test('reboots and lost nodes are no crashes, and a new leader forgets none', async (t) => {
  const shop = await openShop(t, { 'web:2': { startMs: 20_000 }, 'web:3': { endsAfterMs: 2000 } })
  await shop.deploy([service('web:1')])
  await shop.begin([service('web:2')])
  for (let round = 1; round <= 3; round++) {
    await shop.h.run(3000)
    await shop.h.reboot()
    await shop.h.run(3000)
    await shop.h.addNodes(1)
    await shop.h.setNodeState(shop.newest('web:2').nodeId ?? '', 'down')
  }
  assert.equal(await shop.verdict(), 'done')
  await shop.begin([service('web:3')])
  await shop.h.run(5000)
  await shop.h.changeLeader()
  assert.deepEqual([await shop.verdict(), shop.tasksOf('web:3').length], ['failed rolled-back web', 3])
})

test('a replica may crash while another one migrates', async (t) => {
  const shop = await openShop(t, { 'web:2': { startMs: 55_000 } })
  const spec = { ...replicas(2), UpdateConfig: { Parallelism: 2 } }
  await shop.deploy([service('web:1', spec)])
  await shop.begin([service('web:2', spec)])
  for (let round = 0; round < 5; round++) {
    await shop.h.run(3000)
    await shop.h.fail(shop.tasksOf('web:2').filter(({ slot }) => slot === 2))
  }
  assert.equal(await shop.verdict(), 'done')
})

test("another service's failure stops no task that is starting", async (t) => {
  const shop = await openShop(t, {
    'web:2': { startMs: 55_000 },
    'worker:2': { refuses: 'rejected', pullMs: 2000 },
  })
  const release = (tag: number) => [
    service(`web:${tag}`, { ...startsFirst, ...replicas(2) }),
    service(`worker:${tag}`),
  ]
  await shop.deploy(release(1))
  assert.equal(await shop.deploy(release(2)), 'failed rolled-back worker')
  await shop.h.run(120_000)
  assert.deepEqual([shop.running(), shop.tasksOf('web:2').length], [['web:1', 'web:2', 'worker:1'], 1])
})

test('a service that waits for its dependency does not excuse the crashes of that dependency', async (t) => {
  const shop = await openShop(t, { 'db:2': crashes, 'web:2': { startMs: 1e9 } })
  const release = (tag: number) => [service(`db:${tag}`), service(`web:${tag}`)]
  await shop.deploy(release(1), [needs('web', 'db')])
  assert.equal(await shop.deploy(release(2), [needs('web', 'db')]), 'failed rolled-back db')
})

const sidecar = service('app:1', { Labels: { 'skep.network-mode': 'service:vpn' } })
const build = { release: '0.2.0', clusterVersion: latestClusterVersion }

test('one deployment puts a running service behind a VPN, which takes over its port', async (t) => {
  const shop = await openShop(t, {})
  await shop.h.write((tx) => tx.update('nodes', 'node001', { build }))
  const published = { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 80 }] } }
  await shop.deploy([service('app:1', published)])
  assert.equal(await shop.deploy([service('vpn:1', published), sidecar], [needs('app', 'vpn')]), 'done')
  assert.equal(await shop.deploy([service('vpn:2', published), sidecar], [needs('app', 'vpn')]), 'done')
  assert.equal(shop.newest('app:1').assignment?.networkOwnerId, shop.newest('vpn:2').id)
  assert.deepEqual([shop.running(), shop.problems()], [['app:1', 'vpn:2'], []])
})

test('the failure of a VPN is reported when its sidecar runs again', async (t) => {
  const shop = await openShop(t, { 'vpn:2': crashes, 'app:1': { startMs: 5000 } })
  await shop.h.write((tx) => tx.update('nodes', 'node001', { build }))
  await shop.deploy([service('vpn:1'), sidecar], [needs('app', 'vpn')])
  await shop.begin([service('vpn:2'), sidecar], [needs('app', 'vpn')])
  await shop.h.until('the verdict', () => shop.attempt().state === 'failed')
  assert.deepEqual([shop.attempt().cause?.serviceName, shop.running()], ['vpn', ['app:1', 'vpn:1']])
})

test('a network owner whose port stays closed does not excuse the crashes of its sidecar forever', async (t) => {
  const shop = await openShop(t, { 'vpn:1': { listenMs: 1e9 }, 'app:1': crashes })
  await shop.h.write((tx) => tx.update('nodes', 'node001', { build }))
  await shop.begin([service('vpn:1', port), sidecar], [needs('app', 'vpn')])
  await shop.h.run(200_000)
  assert.deepEqual([shop.attempt().state, shop.attempt().cause?.serviceName], ['failed', 'app'])
})

test('a first deployment waits for a published port, but not for long for a port that its image only exposes', async (t) => {
  const shop = await openShop(t, { 'web:1': { listenMs: 1e9 }, 'worker:1': { listenMs: 1e9 } })
  await shop.begin([service('web:1', port), service('worker:1')])
  await shop.h.run(10_000)
  await shop.report('web:1', {
    portWait: { kind: 'timed-out', fault: { text: 'does not listen on port 80' } },
  })
  await shop.report('worker:1', { portWait: { kind: 'timed-out' } })
  await shop.h.run(600_000)
  assert.deepEqual([shop.newest('web:1').verdict, shop.newest('worker:1').verdict], [undefined, 'healthy'])
  assert.deepEqual([shop.attempt().state, shop.reason('worker')], ['running', ''])
  assert.match(
    shop.reason('web'),
    /does not listen on port 80; if that is intended, give the service a health check/,
  )
})

test("Docker's clients keep Docker's rule on a deployed service: the first failure pauses the update", async (t) => {
  const shop = await openShop(t, { 'web:crash': crashes, 'web:slow': { startMs: 55_000 } })
  await shop.deploy([service('web:1', startsFirst)])
  await shop.update(service('web:slow', startsFirst))
  await shop.h.run(30_000)
  await shop.report('web:slow', givesUp)
  await shop.h.run(1000)
  assert.deepEqual([shop.named('web').updateStatus?.state, shop.running()], ['paused', ['web:1']])
  await shop.update(service('web:crash', startsFirst))
  await shop.h.until('the pause', () => shop.named('web').updateStatus?.state === 'paused')
  assert.equal(shop.tasksOf('web:crash').filter(({ verdict }) => verdict === 'failed').length, 1)
})
