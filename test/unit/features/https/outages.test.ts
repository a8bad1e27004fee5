import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { noVisits, probeCall, visitsCall } from '../../../../src/features/https/calls.js'
import { createOutageLoop } from '../../../../src/features/https/manager/outage-loop.js'
import { findOutageProblems, listSiteStates } from '../../../../src/features/https/manager/problems.js'
import { checkSite } from '../../../../src/features/https/manager/site-check.js'
import { LoopRunner } from '../../../../src/manager/loop/loop.js'
import { requireCluster } from '../../../../src/model/cluster/cluster-of.js'
import type { Deployment } from '../../../../src/model/objects.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { handle } from '../../../../src/wire/rpc/index.js'
import { aCluster, aNode, aService, aTask, newObject } from '../../../lib/fakes/builders.js'
import { calleeServing } from '../../../lib/fakes/calls.js'
import { instantStore } from '../../../lib/fakes/instant-store.js'
import { runFor } from '../../../lib/fakes/run-for.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const deployment: Deployment = {
  id: 'd',
  version: 1,
  createdAtMs: 0,
  updatedAtMs: 0,
  stack: 'shop',
  number: 1,
  setAtMs: 0,
  networks: [],
  services: [],
  dependencies: [],
}

/** A site whose root has answered with this status for five minutes. */
async function aSite(t: TestContext, status = 200) {
  const env = new SimulatedEnv()
  const store = instantStore(env)
  /** The numbers after `status` are the visitors' requests in a minute. */
  let now = { status, good: 0, bad: 0, redirectedOrRefused: 0 }
  const probes: number[] = []
  const getCallee = (nodeId: string) =>
    calleeServing(nodeId, [
      handle(probeCall, () => {
        probes.push(now.status)
        return { status: now.status, ...(now.status === 502 && { fault: 'answers with 502' }) }
      }),
      handle(visitsCall, () => [
        {
          ...noVisits,
          requests: now.good + now.bad + now.redirectedOrRefused,
          errors: now.bad,
          redirectedOrRefused: now.redirectedOrRefused,
        },
      ]),
    ])
  await store.update((tx) => {
    tx.create('clusters', newObject(aCluster()))
    tx.create('nodes', newObject(aNode({ id: 'n', description: { Hostname: 'n' } })))
    for (const [id, labels] of Object.entries({
      web: { 'skep.http': 'a.test:80', 'com.docker.stack.namespace': 'shop' },
      proxy: { 'skep.http.proxy': 'true' },
    })) {
      const running = {
        state: TaskState.Running,
        timestampMs: 0,
        applied: { atMs: tx.clusterMs },
        message: '',
      }
      const serviceAnnotations = { name: id, labels }
      tx.create('services', newObject(aService({ id, spec: { Name: id, Labels: labels } })))
      tx.create(
        'tasks',
        newObject(aTask({ id, serviceId: id, nodeId: 'n', status: running, serviceAnnotations })),
      )
    }
  })
  const runner = new LoopRunner(env, store, [createOutageLoop(getCallee)])
  runner.start()
  t.after(() => runner.stop())
  const web = () => store.view.services.get('web') ?? assert.fail()
  const problem = () => findOutageProblems(web())[0]
  await runFor(env, 300_000)
  return {
    store,
    probes,
    problem,
    web,
    acknowledge: async () => {
      const { id, services } = problem() ?? assert.fail()
      await store.update((tx) =>
        tx.update('clusters', requireCluster(tx).id, { acknowledgements: [{ id, services, atMs: 0 }] }),
      )
      return id
    },
    /** Returns the site's problem after some seconds of this behaviour. */
    after: async (seconds: number, behaviour: Partial<typeof now>) => {
      now = { status: 200, good: 0, bad: 0, redirectedOrRefused: 0, ...behaviour }
      await runFor(env, 1000 * seconds)
      return problem()?.text
    },
    /** Returns the verdict on a deployment that has been checked for some seconds. */
    check: async (seconds: number, response: number, isChanged = false) => {
      now.status = response
      const startedAtMs = store.clock.nowMs()
      const attempt = {
        id: '',
        state: 'running',
        startedAtUnixMs: 0,
        startedAtMs,
        services: [{ name: 'web', isChanged, checkedSinceMs: startedAtMs }],
        pruned: [],
      } as const
      const checked = {
        view: store.view,
        deployment: { ...deployment, attempt },
        checkedForMs: 1000 * seconds,
      }
      await store.update((tx) => tx.create('deployments', newObject(checked.deployment)))
      assert.equal(checkSite({ ...checked, service: web() }), 'pending')
      await runFor(env, 1000 * seconds + 600)
      const failure = checkSite({ ...checked, service: web() })
      await store.update((tx) => tx.remove('deployments', deployment.id))
      assert.ok(failure !== 'pending')
      return failure ? `${failure.isFinal ? 'fails' : 'waits'}: ${failure.cause.text}` : 'passes'
    },
  }
}

const failing = 'the site web keeps failing: https://a.test answers with 500'

test('a site that mostly fails for minutes has a problem until it works, also without visitors', async (t) => {
  const { after, probes } = await aSite(t)
  assert.equal(probes.length, 1)
  assert.equal(await after(110, { status: 500, good: 1, bad: 15 }), undefined)
  assert.equal(await after(30, { status: 500, good: 1, bad: 15 }), failing)
  assert.equal(await after(15, { good: 1, bad: 15 }), failing, 'one lucky probe')
  assert.equal(await after(600, { status: 500 }), failing)
  assert.equal(await after(15, { good: 15 }), undefined)
})

test("one visitor reveals a broken site, and the proxy's redirects do not hide it", async (t) => {
  const { after } = await aSite(t)
  await after(60, { status: 500, bad: 1, redirectedOrRefused: 20 })
  assert.equal(await after(90, { status: 500, redirectedOrRefused: 20 }), failing)
})

test('a warm-up, a bot, or a root that has never worked is no problem', async (t) => {
  const { after } = await aSite(t)
  assert.equal(await after(170, { status: 503, bad: 100 }), undefined)
  for (const traffic of [
    { bad: 500 },
    { good: 100 },
    { good: 100, bad: 500 },
    { good: 100, bad: 30 },
    { bad: 30 },
  ])
    assert.equal(await after(300, traffic), undefined, JSON.stringify(traffic))
  const odd = await aSite(t, 500)
  assert.equal(await odd.after(600, { status: 500 }), undefined)
  assert.equal(await odd.after(150, { status: 500, bad: 15 }), failing)
})

test('errors that replace the usual successes are a problem, although the root works', async (t) => {
  const { after } = await aSite(t)
  await after(180, { good: 100 })
  assert.equal(
    await after(150, { good: 10, bad: 90 }),
    'the site web keeps failing: most requests end with 5xx',
  )
  assert.equal(await after(15, { good: 100 }), undefined)
})

test('a deployment fails if a working site keeps failing, and its repair ends the problem at once', async (t) => {
  const { check, problem } = await aSite(t)
  assert.equal(await check(14, 500), 'waits: https://a.test answers with 500')
  assert.equal(problem(), undefined)
  assert.equal(
    await check(200, 502),
    'waits: https://a.test does not reach it: the proxy on n answers with 502',
  )
  assert.equal(await check(15, 500), 'fails: https://a.test answers with 500')
  assert.equal(problem()?.text, failing)
  assert.match(await check(0, 500), /^waits/)
  assert.deepEqual([await check(0, 404), problem()], ['passes', undefined])
})

test('a new release of a working site fails after 15 s of errors, but never while it is unavailable', async (t) => {
  const { check } = await aSite(t)
  for (const [seconds, status] of [
    [14, 500],
    [200, 502],
    [200, 503],
  ] as const)
    assert.match(await check(seconds, status, true), /^waits/)
  assert.equal(await check(15, 500, true), 'fails: https://a.test answers with 500')
})

test('a new site that answers only with 5xx fails its deployment, unless it has a health check', async (t) => {
  const broken = await aSite(t, 500)
  assert.match(await broken.check(14, 500, true), /^waits/)
  assert.match(
    await broken.check(15, 500, true),
    /^fails: .* 500. If that is normal, acknowledge the problem$/,
  )
  await broken.acknowledge()
  assert.equal(await broken.check(0, 500, true), 'passes')

  const api = await aSite(t, 500)
  const TaskTemplate = { ContainerSpec: { Healthcheck: { Test: ['CMD', 'check'] } } }
  await api.store.update((tx) => tx.update('services', 'web', { spec: { ...api.web().spec, TaskTemplate } }))
  assert.equal(await api.check(0, 500, true), 'passes')
})

test('an earlier outage fails only a deployment that changes the site, and those after it', async (t) => {
  const { after, check, problem } = await aSite(t)
  await after(300, { status: 500, bad: 15 })
  assert.deepEqual([await check(0, 500), problem()?.text], ['passes', failing])
  assert.match(await check(60, 500, true), /^fails/)
  assert.match(await check(60, 500), /^fails/)
})

test('an accepted maintenance page passes deployments, and hides no other error', async (t) => {
  const { acknowledge, after, check, problem } = await aSite(t)
  assert.match(await check(180, 503), /^waits/)
  const id = await acknowledge()
  await after(600, { status: 503, bad: 100 })
  assert.deepEqual([await check(0, 503), problem()?.id], ['passes', id])
  assert.match(await check(60, 500), /^fails/)
  assert.notEqual(problem()?.id, id)
})

test('a site whose update is held back is probed at the routes that it still serves', async (t) => {
  const { after, store, web } = await aSite(t)
  const { spec, specVersion } = web()
  await store.update((tx) =>
    tx.update('services', 'web', {
      spec: { ...spec, Labels: { 'skep.http': 'b.test:80' } },
      specVersion: specVersion + 1,
      good: { spec, specVersion, untilMs: 0 },
      waitsFor: 'migrate',
    }),
  )
  await after(60, { good: 1 })
  assert.equal(await after(180, { status: 500, bad: 1 }), failing)
})

test('a site that is scaled to zero has no outage', async (t) => {
  const { store, after, check } = await aSite(t)
  await check(60, 500)
  await store.update((tx) => tx.remove('tasks', 'web'))
  assert.equal(await after(20, { status: 500 }), undefined)
})

test('the state of a site has the error of its last probe, until it works', async (t) => {
  const { store, web, check } = await aSite(t, 500)
  const errorStatus = () => listSiteStates({ view: store.view, unixMs: 0 }, web())[0]?.errorStatus
  assert.equal(errorStatus(), 500)
  await check(1, 503)
  assert.equal(errorStatus(), 503)
  await check(1, 200)
  assert.equal(errorStatus(), undefined)
})
