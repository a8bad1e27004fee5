// A deployment is judged and reported again and again. These tests count the work that must not be repeated each time.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { describeStackProgress, readStack } from '../../../../src/manager/deployments/progress.js'
import { ChangeFeed } from '../../../../src/manager/events/change-feed.js'
import { findAttempt } from '../../../../src/manager/policy/deployments.js'
import { findStage } from '../../../../src/manager/orchestrator/status/stage.js'
import { buildLeaderFacts } from '../../../../src/manager/problems/problem.js'
import { findDeployedSpec, hasNamedRelease } from '../../../../src/manager/releases/deployed.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { RequestAccess } from '../../../../src/routes/access/request-access.js'
import { awaitOutcome } from '../../../../src/routes/progress/wait.js'
import { listSpecChanges } from '../../../../src/routes/services/named-changes.js'
import { root, userApp } from '../../routes/user-app.js'
import { openStack, service } from './stack.js'

const slow = { 'db:1': { startMs: 60_000 } }

test('a report searches for problems only after the verdict, or if a client gets no later one', async (t) => {
  const { h, begin, verdict, attempt } = await openStack(t, slow)
  const findInSwarm = t.mock.fn(() => ({}))
  const countSearches = () => {
    const source = { parts: [{ findInSwarm }], managerStatus: () => undefined }
    const time = { nowMs: h.store.clock.nowMs(), unixMs: h.env.nowMs() }
    const facts = { ...buildLeaderFacts(source, h.store.view, time), describe: () => [] }
    return [
      () => describeStackProgress(facts, findAttempt(h.store.view, attempt().id) ?? assert.fail()),
      () => readStack({ ...facts, isInterim: true }, 'shop', {}),
      () => readStack(facts, 'shop', {}),
    ].map((report) => {
      findInSwarm.mock.resetCalls()
      report()
      return findInSwarm.mock.callCount()
    })
  }
  await begin([service('db:1')])
  assert.deepEqual(countSearches(), [0, 0, 1])
  await verdict()
  assert.deepEqual(countSearches(), [1, 1, 1])
})

test('a watcher reads a quiet deployment 5 times in ten seconds, however busy other stacks are', async (t) => {
  const { h, create, named } = await openStack(t)
  await create(service('web:1'))
  await h.run(10_000)
  const access = new RequestAccess((await userApp(t)).swarm, root)
  const manager = { ...(await access.manager()), changes: new ChangeFeed(h.store) }
  t.mock.method(access, 'manager', () => Promise.resolve(manager))
  const readings: boolean[] = []
  const waited = awaitOutcome(
    { env: h.env, closing: t.signal },
    { access, socket: { destroyed: false }, query: { wait: true, timeoutSeconds: 10 } },
    (_manager, isInterim) => {
      readings.push(isInterim)
      return { status: 'running', stackName: 'blog' } as const
    },
  )
  for (let count = 0; count < 11; count++) {
    await h.report(h.tasks(named('web').id)[0]?.id ?? '', TaskState.Running)
    await h.run(1000)
  }
  await waited
  assert.deepEqual(readings, [true, true, true, true, false])
})

test('a spec is compared with the deployed one only once', async (t) => {
  const { h, deploy, attempt, named } = await openStack(t)
  await deploy([service('web:1', { TaskTemplate: { Networks: [{ Target: 'app' }] } })])
  const web = named('web')
  let reads = 0
  const Labels = new Proxy(
    { ...web.spec.Labels },
    { get: (labels, key) => (reads++, Reflect.get(labels, key)) },
  )
  const release = { ...web, spec: { ...web.spec, Labels } }
  const countReads = () => {
    reads = 0
    assert.ok(
      hasNamedRelease(h.store.view, findAttempt(h.store.view, attempt().id) ?? assert.fail(), release),
    )
    return reads
  }
  assert.ok(countReads() > 0)
  assert.equal(countReads(), 0)
})

test('a lookup of a deployed spec does not search the others', async (t) => {
  const { h, deploy, attempt } = await openStack(t)
  await deploy([service('db:1'), service('web:1')])
  const stored = findAttempt(h.store.view, attempt().id) ?? assert.fail()
  let reads = 0
  const services = new Proxy([...stored.services], {
    get: (specs, key) => (reads++, Reflect.get(specs, key)),
  })
  assert.equal(findDeployedSpec({ ...stored, services }, 'db')?.Name, 'db')
  reads = 0
  assert.equal(findDeployedSpec({ ...stored, services }, 'web')?.Name, 'web')
  assert.equal(reads, 0)
})

test("an unchanged service's stage and last change are computed only once", async (t) => {
  const { h, deploy, named } = await openStack(t)
  await deploy([service('web:1')])
  const { view, clock } = h.store
  const web = named('web')
  assert.equal(findStage(view, web, clock.nowMs()), 'watched')
  const nodeReads = t.mock.method(view.nodes, 'get')
  assert.equal(findStage(view, web, clock.nowMs() + 1000), 'watched')
  assert.equal(nodeReads.mock.callCount(), 0)

  const next = service('web:2')
  assert.equal(listSpecChanges(web.spec, next), listSpecChanges(web.spec, next))
})

test('a waiting service is not examined when an unrelated task or deployment changes', async (t) => {
  const { h, begin, create, named, attempt } = await openStack(t, slow)
  await create({ ...service('other:1'), Labels: {} })
  const rule = {
    serviceName: 'web',
    dependsOn: 'db',
    condition: 'healthy',
    required: true,
    restart: false,
  } as const
  await begin([service('db:1'), service('web:1')], [rule])
  await h.run(10_000)
  const [other, db] = [named('other'), named('db')]
  const lookups = t.mock.method(h.store.view.services, 'by')
  const report = (serviceId: string, state: TaskState) => () =>
    h.report(h.tasks(serviceId)[0]?.id ?? '', state)
  const countLookups = async (change: () => Promise<unknown>) => {
    lookups.mock.resetCalls()
    await change()
    await h.run(100)
    return lookups.mock.calls.filter(({ arguments: [index, key] }) => index === 'name' && key === 'db').length
  }
  assert.equal(await countLookups(report(other.id, TaskState.Running)), 0)
  const { attempt: _attempt, ...untracked } = findAttempt(h.store.view, attempt().id) ?? assert.fail()
  const deployBlog = () =>
    h.write((tx) => tx.create('deployments', { ...untracked, id: 'blog.1', stack: 'blog' }))
  assert.equal(await countLookups(deployBlog), 0)
  assert.ok((await countLookups(report(db.id, TaskState.Starting))) > 0)
})
