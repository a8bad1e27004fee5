import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { stackLabel } from '../../../../src/model/stacks/stack.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { fails, once, Shop, succeeds } from './shop.js'

const three: ServiceSpec = { Mode: { Replicated: { Replicas: 3 } } }
const startsOne = 'starts 1 replica that is down'

/** Ends one running task of the service, and returns the IDs of the others. */
async function endOne(shop: Shop, name: string, state: TaskState): Promise<readonly string[]> {
  const [first = '', ...others] = shop.runningIds(name)
  await shop.h.report(first, state)
  await shop.h.run(60_000)
  return others
}

for (const [how, state] of Object.entries({ failed: TaskState.Failed, exited: TaskState.Complete })) {
  test(`a deployment starts a replica that has ${how}, and leaves the others and their dependents alone`, async () => {
    const shop = await Shop.open({}, { restart: true })
    const deploy = () => shop.deploy('1', '1', { ...three, ...once })
    await deploy()
    await shop.becomes('web', 'converged')
    const { spec } = shop.h.service(shop.id('db'))
    const others = await endOne(shop, 'db', state)
    assert.equal(shop.state('db').running, 2)
    assert.deepEqual(await deploy(), [`update db: ${startsOne}`])
    assert.deepEqual(await deploy(), [])
    assert.deepEqual(await shop.stages('db', 10_000), ['pending', 'serving', 'watched'])
    assert.deepEqual(
      shop.runningIds('db').filter((id) => others.includes(id)),
      others,
    )
    assert.deepEqual([shop.states('db').length, shop.states('web').length], [4, 1])
    assert.equal(shop.h.service(shop.id('db')).spec, spec)
    await shop.h.stop()
  })
}

for (const [how, behaviour] of Object.entries({
  crashed: fails,
  'been rejected': { refuses: 'rejected' },
} as const)) {
  test(`a replica that has ${how} for minutes runs within its restart delay of a cure`, async () => {
    const shop = await Shop.open({ 'db:1': behaviour })
    await shop.deploy('1', '1')
    await shop.h.run(180_000)
    shop.h.behaviours.delete('db:1')
    assert.deepEqual(await shop.deploy('1', '1'), [])
    await shop.h.run(6000)
    assert.deepEqual(shop.running('db'), ['db:1'])
    await shop.h.stop()
  })
}

test('a new leader starts the replica that a deployment has marked', async () => {
  const shop = await Shop.open({})
  await shop.deploy('1', '1', once, once)
  await shop.becomes('db', 'converged')
  await endOne(shop, 'db', TaskState.Complete)
  const { loops } = shop.h
  shop.h.loops = []
  await shop.h.changeLeader()
  await shop.deploy('1', '1', once, once)
  assert.deepEqual(await shop.stages('db', 1000), ['pending'])
  assert.deepEqual(await shop.deploy('1', '1', once, once), [])
  shop.h.loops = loops
  await shop.h.changeLeader()
  await shop.becomes('db', 'converged')
  await shop.h.stop()
})

test('stopped servers start in the order of their dependencies', async () => {
  const shop = await Shop.open({ 'db:1': { startMs: 10_000 } })
  await shop.deploy('1', '1', once, once)
  await shop.becomes('web', 'converged')
  for (const name of ['web', 'db']) await endOne(shop, name, TaskState.Complete)
  assert.deepEqual([shop.state('web').state, shop.state('db').state], ['complete', 'exited'])
  await shop.deploy('1', '1', once, once)
  await shop.until('web', 'web:1')
  assert.deepEqual(shop.running('db'), ['db:1'])
  await shop.h.stop()
})

test('a one-shot service that nobody awaits is complete, runs at each deployment, and blocks no other', async () => {
  const shop = await Shop.open({ 'db:1': succeeds }, { condition: 'started' })
  await shop.deploy('1', '1', once, once)
  await shop.becomes('db', 'complete')
  await shop.deploy('1', '2', once, once)
  await shop.until('web', 'web:2')
  await shop.becomes('db', 'complete')
  assert.deepEqual(shop.states('db'), [TaskState.Complete, TaskState.Complete])
  await shop.h.stop()
})

test('a service with a route is no longer complete when the service that awaited it is removed', async () => {
  const shop = await Shop.open({ 'db:1': succeeds }, { condition: 'completed' })
  await shop.deploy(
    '1',
    '1',
    { ...once, Labels: { [stackLabel]: 'shop', 'skep.http': 'a.example:80' } },
    once,
  )
  await shop.becomes('db', 'complete')
  await shop.h.removeService(shop.id('web'))
  assert.equal(shop.state('db').state, 'exited')
  await shop.h.stop()
})

test('a deployment runs only the failed tasks of a job again', async () => {
  const shop = await Shop.open({})
  const job = { ...once, Mode: { ReplicatedJob: { MaxConcurrent: 2 } } }
  await shop.deploy('1', '1', {}, job)
  await shop.h.until('the job', () => shop.states('web').filter((s) => s === TaskState.Running).length === 2)
  const [done, failed] = shop.h.tasks(shop.id('web'))
  await shop.h.report(done?.id ?? '', TaskState.Complete)
  await shop.h.report(failed?.id ?? '', TaskState.Failed)
  await shop.h.run(1000)
  shop.h.behaviours.set('web:1', succeeds)
  assert.deepEqual(await shop.deploy('1', '1', {}, job), [`update web: ${startsOne}`])
  await shop.becomes('web', 'complete')
  assert.equal(shop.states('web').length, 3)
  await shop.h.stop()
})

test('a deployment that scales down does not start the replica that it removes', async () => {
  const shop = await Shop.open({})
  await shop.deploy('1', '1', { ...three, ...once })
  await shop.becomes('db', 'converged')
  const others = await endOne(shop, 'db', TaskState.Failed)
  assert.deepEqual(await shop.deploy('1', '1', { ...once, Mode: { Replicated: { Replicas: 2 } } }), [
    'update db',
  ])
  await shop.h.run(60_000)
  assert.deepEqual(shop.runningIds('db'), others)
  await shop.h.stop()
})

for (const Condition of ['none', 'any']) {
  test(`a rejected task on a node that no longer matches does not concern a global service (restart: ${Condition})`, async () => {
    const shop = await Shop.open({})
    const TaskTemplate = {
      RestartPolicy: { Condition },
      Placement: { Constraints: ['node.labels.old!=true'] },
    }
    const deploy = () => shop.deploy('1', '1', { Mode: { Global: {} }, TaskTemplate })
    await deploy()
    await shop.becomes('web', 'converged')
    const [node = ''] = await shop.h.addNodes(1)
    const onNode = () => shop.h.tasks(shop.id('db')).find(({ nodeId }) => nodeId === node)
    await shop.h.until('a second task', () => onNode() !== undefined)
    await shop.h.write((tx) => {
      const { id, status } = onNode() ?? assert.fail()
      tx.update('tasks', id, { status: { ...status, state: TaskState.Rejected } })
      tx.update('nodes', node, { spec: { Availability: 'active', Labels: { old: 'true' } } })
    })
    await shop.h.run(60_000)
    assert.deepEqual(await deploy(), [])
    await shop.h.run(60_000)
    assert.deepEqual(shop.states('db'), [TaskState.Running, TaskState.Rejected])
    assert.deepEqual(shop.state('db'), { state: 'converged', reason: '', running: 1, desired: 1 })
    await shop.h.stop()
  })
}

const changes: Readonly<Record<string, readonly [ServiceSpec, boolean]>> = {
  'its environment': [{ TaskTemplate: { ContainerSpec: { Image: 'db:1', Env: ['A=b'] } } }, true],
  shm_size: [{ Labels: { [stackLabel]: 'shop', 'skep.shm-size': '1g' } }, true],
  'a constraint that its node meets': [
    { TaskTemplate: { Placement: { Constraints: ['node.role==worker'] } } },
    false,
  ],
  'its replicas': [three, false],
}

for (const [what, [spec, restarts]] of Object.entries(changes)) {
  test(`with restart, a service ${restarts ? 'gets new' : 'keeps its'} tasks when its dependency changes ${what}`, async () => {
    const shop = await Shop.open({}, { restart: true })
    await shop.deploy('1', '1')
    await shop.becomes('web', 'converged')
    const before = { db: shop.runningIds('db'), web: shop.runningIds('web') }
    await shop.deploy('1', '1', spec)
    assert.deepEqual(await shop.deploy('1', '1', spec), [])
    await shop.h.run(60_000)
    const isReplaced = (name: 'db' | 'web') => !shop.runningIds(name).some((id) => before[name].includes(id))
    assert.deepEqual([isReplaced('db'), isReplaced('web')], [restarts, restarts])
    await shop.h.stop()
  })
}

test('retrying a paused update leaves the healthy old tasks running', async () => {
  const shop = await Shop.open({ 'web:2': { refuses: 'failed' } })
  const deploy = (tag: string) => shop.deploy('1', tag, {}, { ...three, ...once })
  await deploy('1')
  await shop.becomes('web', 'converged')
  await deploy('2')
  await shop.becomes('web', 'paused')
  const healthy = shop.runningIds('web')
  assert.equal(healthy.length, 2)
  shop.h.behaviours.set('web:2', fails)
  assert.deepEqual(await deploy('2'), [`update web: ${startsOne}`])
  await shop.h.run(60_000)
  assert.deepEqual(shop.runningIds('web'), healthy)

  shop.h.behaviours.delete('web:2')
  await deploy('2')
  await shop.becomes('web', 'converged')
  assert.deepEqual(shop.running('web'), ['web:2', 'web:2', 'web:2'])
  await shop.h.stop()
})

test('retrying a paused update leaves the healthy new tasks running', async () => {
  const shop = await Shop.open({})
  const deploy = (tag: string) =>
    shop.deploy('1', tag, {}, { ...three, ...once, UpdateConfig: { Parallelism: 0 } })
  await deploy('1')
  await shop.becomes('web', 'converged')
  await deploy('2')
  await shop.h.until('the new tasks', () => shop.running('web').join() === 'web:2,web:2,web:2')
  const others = await endOne(shop, 'web', TaskState.Failed)
  assert.equal(shop.state('web').state, 'paused')
  await deploy('2')
  await shop.becomes('web', 'converged')
  assert.deepEqual(
    shop.runningIds('web').filter((id) => others.includes(id)),
    others,
  )
  await shop.h.stop()
})

test('a server without a restart policy comes back after it exits with 0', async () => {
  const shop = await Shop.open({})
  await shop.deploy('1', '1')
  await shop.becomes('web', 'converged')
  await endOne(shop, 'db', TaskState.Complete)
  assert.deepEqual(shop.states('db'), [TaskState.Complete, TaskState.Running])
  assert.deepEqual(await shop.deploy('1', '1'), [])
  await shop.h.stop()
})
