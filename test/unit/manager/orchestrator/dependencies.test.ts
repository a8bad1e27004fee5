import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { ms, type Behaviour } from '../../../sim/orchestrator/harness.js'
import { fails, once, Shop, succeeds } from './shop.js'

const untilSuccess = { TaskTemplate: { RestartPolicy: { Condition: 'on-failure' } } }

const slow: Behaviour = { startMs: 10_000 }

test('a new task gets no node until its dependency is healthy, even under a new leader', async () => {
  const shop = await Shop.open({ 'db:1': slow })
  await shop.deploy('1', '1')
  await shop.h.run(3000)
  await shop.h.changeLeader()
  await shop.h.run(3000)
  const [task] = shop.h.tasks(shop.id('web'))
  assert.equal(task?.status.state, TaskState.Pending)
  assert.equal(task.nodeId, undefined)
  assert.equal(task.status.err, 'waits for db to be healthy')
  assert.deepEqual(shop.state('web'), {
    state: 'pending',
    reason: 'web.1: waits for db to be healthy',
    running: 0,
    desired: 1,
  })
  await shop.until('web', 'web:1')
  assert.deepEqual(shop.running('db'), ['db:1'])
  assert.equal(shop.h.tasks(shop.id('web')).length, 1)
  await shop.h.stop()
})

test("an update starts after its dependency's update, and the old tasks run until then", async () => {
  const shop = await Shop.open({ 'db:2': slow })
  await shop.deploy('1', '1')
  await shop.until('web', 'web:1')
  await shop.deploy('2', '2')
  assert.equal(await shop.explain('web'), 'runs on node001, and its update waits for db to be healthy')
  await shop.h.watch(
    'the update of db',
    () => shop.running('db').includes('db:2'),
    () => {
      assert.deepEqual(shop.running('web'), ['web:1'])
      if (shop.running('db').includes('db:2')) return
      assert.match(shop.state('web').reason, /^1 replica left to update; waits for db to be healthy$/)
    },
  )
  await shop.until('web', 'web:2')
  await shop.h.stop()
})

test('an update does not start if its dependency was rolled back', async () => {
  const shop = await Shop.open({ 'db:2': { refuses: 'failed', startMs: 1000 } })
  const UpdateConfig = { FailureAction: 'rollback', Monitor: 5000 * ms }
  await shop.deploy('1', '1')
  await shop.until('web', 'web:1')
  await shop.deploy('2', '2', { UpdateConfig })
  await shop.h.until('the rollback', () => shop.state('db').state === 'rolled-back')
  await shop.h.run(60_000)
  assert.deepEqual(shop.running('web'), ['web:1'])
  // The earlier rollback does not block a deployment that leaves db unchanged.
  await shop.deploy('1', '3')
  await shop.until('web', 'web:3')
  await shop.h.stop()
})

test('restarts, and services that a deployment does not change, do not wait', async () => {
  const shop = await Shop.open({ 'web:1': { endsAfterMs: 60_000 }, 'db:2': { refuses: 'failed' } })
  await shop.deploy('1', '1')
  await shop.until('web', 'web:1')
  const [first] = shop.h.running(shop.id('web'))
  await shop.deploy('2', '1')
  await shop.h.until('another task', () => shop.h.running(shop.id('web')).some(({ id }) => id !== first?.id))
  assert.deepEqual(shop.running('db'), [])
  await shop.h.stop()
})

for (const Mode of [{ Global: {} }, { ReplicatedJob: {} }, { GlobalJob: {} }]) {
  test(`a ${Object.keys(Mode)[0]} service waits, too`, async () => {
    const shop = await Shop.open({ 'db:1': slow })
    await shop.deploy('1', '1', {}, { Mode })
    const states = () => shop.h.tasks(shop.id('web')).map(({ status }) => status.state)
    await shop.h.run(3000)
    assert.deepEqual(
      shop.h.tasks(shop.id('web')).map(({ status }) => [status.state, status.err]),
      [[TaskState.Pending, 'waits for db to be healthy']],
    )
    await shop.h.until('web', () => states().includes(TaskState.Running))
    await shop.h.stop()
  })
}

test('a service can wait for another one to complete', async () => {
  const shop = await Shop.open(
    { 'db:1': { endsAfterMs: 5000, endState: TaskState.Complete } },
    { condition: 'completed' },
  )
  await shop.deploy('1', '1', { TaskTemplate: { RestartPolicy: { Condition: 'none' } } })
  await shop.h.until('db', () => shop.running('db').length === 1)
  await shop.h.run(1000)
  assert.equal(shop.h.tasks(shop.id('web'))[0]?.status.err, 'waits for db to complete')
  await shop.until('web', 'web:1')
  assert.equal(shop.state('db').state, 'complete')
  await shop.h.stop()
})

test('a service does not wait for a dependency without replicas, or an optional one that failed', async () => {
  const stopped = await Shop.open({})
  await stopped.deploy('1', '1', { Mode: { Replicated: { Replicas: 0 } } })
  await stopped.until('web', 'web:1')
  await stopped.h.stop()
  const failing = await Shop.open({ 'db:1': { refuses: 'failed' } }, { required: false })
  await failing.deploy('1', '1')
  await failing.until('web', 'web:1')
  await failing.h.stop()
})

test('updating a migration that exits with 0 immediately succeeds, and its dependents wait for it', async () => {
  const shop = await Shop.open({ 'db:1': succeeds, 'db:2': succeeds }, { condition: 'completed' })
  await shop.deploy('1', '1', once)
  await shop.until('web', 'web:1')
  await shop.deploy('2', '2', once)
  await shop.h.until('the new task of web', () => shop.h.tasks(shop.id('web')).length === 2)
  assert.deepEqual(shop.states('db'), [TaskState.Complete, TaskState.Complete])
  await shop.until('web', 'web:2')
  await shop.becomes('db', 'complete')
  await shop.h.stop()
})

test('a completed task of a former spec does not make its service complete', async () => {
  const shop = await Shop.open({ 'db:1': succeeds, 'db:2': slow }, { condition: 'completed' })
  await shop.deploy('1', '1', untilSuccess)
  await shop.becomes('db', 'complete')
  await shop.deploy('2', '2', untilSuccess)
  assert.equal(shop.state('db').state, 'updating')
  await shop.h.stop()
})

for (const [kind, spec] of Object.entries({ service: once, job: { ...once, Mode: { ReplicatedJob: {} } } })) {
  test(`a ${kind} that failed runs again at the next deployment, and one that succeeded does not`, async () => {
    const shop = await Shop.open({ 'db:1': succeeds, 'db:2': fails }, { condition: 'completed' })
    await shop.deploy('1', '1', spec)
    await shop.until('web', 'web:1')
    await shop.deploy('2', '2', spec)
    await shop.h.run(60_000)
    assert.deepEqual(shop.running('web'), ['web:1'])
    shop.h.behaviours.set('db:2', succeeds)
    await shop.deploy('2', '2', spec)
    await shop.until('web', 'web:2')
    await shop.deploy('2', '2', spec)
    await shop.h.run(60_000)
    assert.deepEqual(shop.states('db'), [TaskState.Complete, TaskState.Failed, TaskState.Complete])
    await shop.h.stop()
  })
}

test('an awaited service that restarts on failure runs until it succeeds, and once more after each change', async () => {
  const shop = await Shop.open(
    { 'db:1': fails, 'db:2': succeeds, 'db:3': succeeds },
    { condition: 'completed' },
  )
  await shop.deploy('1', '1', untilSuccess)
  await shop.h.until(
    'a restart',
    () => shop.states('db').join() === [TaskState.Failed, TaskState.Running].join(),
  )
  for (const tag of ['2', '2', '3']) {
    await shop.deploy(tag, '1', untilSuccess)
    await shop.h.run(60_000)
    assert.equal(shop.state('db').state, 'complete')
  }
  assert.deepEqual(shop.states('db').slice(2), [TaskState.Complete, TaskState.Complete])
  await shop.h.stop()
})

test('an update fails if a server exits with 0', async () => {
  const shop = await Shop.open({ 'web:2': succeeds })
  const UpdateConfig = { FailureAction: 'rollback' }
  await shop.deploy('1', '1')
  await shop.until('web', 'web:1')
  await shop.deploy('1', '2', {}, { UpdateConfig })
  await shop.h.until('the rollback', () => shop.state('web').state === 'rolled-back')
  assert.deepEqual(shop.running('web'), ['web:1'])
  await shop.h.stop()
})

test('a deployment continues a paused update only after its new tasks have recovered', async () => {
  const shop = await Shop.open({ 'web:2': { refuses: 'failed' } })
  const three = { Mode: { Replicated: { Replicas: 3 } } }
  await shop.deploy('1', '1', {}, three)
  await shop.h.until('web', () => shop.state('web').state === 'converged')
  await shop.deploy('1', '2', {}, three)
  await shop.h.until('the pause', () => shop.state('web').state === 'paused')
  await shop.deploy('1', '2', {}, three)
  await shop.becomes('web', 'paused')
  assert.deepEqual(shop.running('web'), ['web:1', 'web:1'])
  shop.h.behaviours.delete('web:2')
  await shop.h.run(60_000)
  await shop.deploy('1', '2', {}, three)
  await shop.h.until('web', () => shop.state('web').state === 'converged')
  await shop.h.stop()
})

test('an awaited service that keeps failing gets a new task at the next deployment, without a delay', async () => {
  const shop = await Shop.open(
    { 'db:1': succeeds, 'db:2': { refuses: 'rejected' } },
    { condition: 'completed' },
  )
  await shop.deploy('1', '1', untilSuccess)
  await shop.becomes('db', 'complete')
  await shop.deploy('2', '1', untilSuccess)
  await shop.h.run(600_000)
  assert.equal(shop.state('db').state, 'paused')
  shop.h.behaviours.set('db:2', succeeds)
  await shop.deploy('2', '1', untilSuccess)
  await shop.h.run(2000)
  assert.equal(shop.states('db').at(-1), TaskState.Complete)
  await shop.becomes('db', 'complete')
  await shop.h.stop()
})

test('a service is stable when it has stayed up for the monitor period', async () => {
  const shop = await Shop.open({})
  await shop.deploy('1', '1')
  assert.deepEqual(await shop.stages('db', 4500), ['pending', 'serving'])
  assert.deepEqual(await shop.stages('db', 2000), ['serving', 'watched'])
  await shop.deploy('2', '1', { UpdateConfig: { Order: 'start-first' } })
  assert.deepEqual(await shop.stages('db', 7000), ['pending', 'serving', 'watched'])
  await shop.h.stop()
})

test('a service that fails at once and restarts is never stable', async () => {
  const shop = await Shop.open({ 'db:1': fails })
  await shop.deploy('1', '1', { TaskTemplate: { RestartPolicy: { Condition: 'any' } } })
  const seen = new Set(await shop.stages('db', 20_000))
  assert.deepEqual(seen, new Set(['pending', 'started', 'serving', 'failed']))
  await shop.h.stop()
})

test('a service whose failed task is not restarted is given-up until a deployment replaces the task', async () => {
  const shop = await Shop.open({ 'db:1': fails, 'db:2': succeeds }, { condition: 'completed' })
  await shop.deploy('1', '1', once)
  assert.equal((await shop.stages('db', 2000)).at(-1), 'failed')
  await shop.deploy('2', '1', once)
  assert.deepEqual(await shop.stages('db', 2000), ['pending', 'started', 'watched'])
  await shop.h.stop()
})

test('a global service that fits no node is pending', async () => {
  const shop = await Shop.open({})
  const TaskTemplate = { Placement: { Constraints: ['node.labels.disk==ssd'] } }
  await shop.deploy('1', '1', { Mode: { Global: {} }, TaskTemplate })
  await shop.h.run(1000)
  assert.equal(shop.state('db').state, 'pending')
  assert.deepEqual(shop.running('web'), [])
  await shop.h.stop()
})

test('two services can swap their ports', async () => {
  const shop = await Shop.open({})
  await shop.h.write((tx) =>
    tx.create('networks', { id: 'ingress', spec: { Name: 'ingress', Driver: 'overlay', Ingress: true } }),
  )
  const publishing = (PublishedPort: number) => ({
    EndpointSpec: { Ports: [{ PublishedPort, TargetPort: 80 }] },
  })
  const ports = () =>
    ['db', 'web'].map((name) => shop.h.service(shop.id(name)).endpoint?.ports[0]?.PublishedPort)
  await shop.deploy('1', '1', publishing(80), publishing(81))
  await shop.until('web', 'web:1')
  await shop.deploy('1', '1', publishing(81), publishing(80))
  await shop.h.run(1000)
  assert.deepEqual(ports(), [81, 80])
  await shop.h.stop()
})

test('a task is not stable while its node has no session', async () => {
  const shop = await Shop.open({})
  await shop.deploy('1', '1')
  await shop.until('db', 'db:1')
  await shop.h.setNodeState('node001', 'unknown')
  assert.deepEqual(await shop.stages('db', 10_000), ['started'])
  await shop.h.setNodeState('node001', 'ready')
  assert.deepEqual(await shop.stages('db', 1000), ['watched'])
  await shop.h.stop()
})

const hourly = { Labels: { 'com.docker.stack.namespace': 'shop', 'skep.cron': '@hourly' } }

test('no service waits for a cron job to start', async () => {
  const shop = await Shop.open({}, { condition: 'started' })
  await shop.deploy('1', '1', { ...hourly, Mode: { ReplicatedJob: {} } })
  await shop.h.run(5000)
  assert.deepEqual(shop.running('web'), ['web:1'])
  await shop.h.stop()
})

test('a cron job counts as complete from its first successful run on', async () => {
  const shop = await Shop.open(
    { 'db:1': { endsAfterMs: 1000, endState: TaskState.Complete } },
    { condition: 'completed' },
  )
  await shop.deploy('1', '1', { ...hourly, Mode: { ReplicatedJob: {} } })
  await shop.h.run(59 * 60_000)
  assert.deepEqual(shop.running('web'), [])
  await shop.h.run(2 * 60_000)
  assert.deepEqual(shop.running('web'), ['web:1'])
  await shop.h.stop()
})
