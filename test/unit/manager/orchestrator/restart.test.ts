import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RestartPolicy } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { planSlot } from '../../../../src/manager/orchestrator/plan-slot.js'
import { planNextRestart, shouldRestart } from '../../../../src/manager/orchestrator/restart-policy.js'
import { Harness, ms, replicated, second, withImage } from '../../../sim/orchestrator/harness.js'
import { aNode, aService, aTask, inOrder } from './builders.js'

const { Complete, Failed, Rejected, Shutdown, Orphaned, Running, Ready } = TaskState

function withPolicy(policy: RestartPolicy) {
  return aService({ TaskTemplate: { RestartPolicy: policy } })
}

/** Starts a cluster with a running service that has this restart policy. */
async function running(RestartPolicy: RestartPolicy, replicas = 1) {
  const h = new Harness()
  const nodes = await h.addNodes(2)
  const TaskTemplate = { ContainerSpec: { Image: 'app:1' }, RestartPolicy }
  const id = await h.createService(replicated('web', replicas, { TaskTemplate }))
  await h.until('running', () => h.running(id).length === replicas)
  return { h, id, nodes, fail: () => h.report(h.running(id)[0]?.id ?? '', Failed) }
}

test('the restart condition is checked against how the task ended', () => {
  const restarts = (Condition: string) =>
    [Complete, Failed, Rejected, Shutdown, Orphaned].filter((state) =>
      shouldRestart(aTask(withPolicy({ Condition }), { state })),
    )
  assert.deepEqual(restarts('none'), [])
  assert.deepEqual(restarts('on-failure'), [Failed, Rejected, Shutdown, Orphaned])
  assert.deepEqual(restarts('any'), [Complete, Failed, Rejected, Shutdown, Orphaned])
  assert.deepEqual(restarts(''), restarts('any'))
})

test('a completed job is not run again', () => {
  const task = aTask(withPolicy({ Condition: 'any' }), { state: Complete, jobIteration: 0 })
  assert.equal(shouldRestart(task), false)
})

test('only attempts within the window count', () => {
  const service = withPolicy({ MaxAttempts: 2, Window: 10 * second })
  const after = (...timesMs: number[]) =>
    shouldRestart(
      aTask(service, {
        state: Failed,
        atMs: 100_000,
        restart: { attempts: 9, quickFailures: 0, timesMs },
      }),
    )
  assert.equal(after(95_000, 96_000), false)
  assert.equal(after(90_000, 96_000), true)
  assert.equal(after(95_000, 100_000), true)
})

test('attempts are counted for each spec version', () => {
  const service = withPolicy({ MaxAttempts: 2 })
  const restart = { attempts: 2, quickFailures: 2 }
  const old = aTask(service, { state: Failed, restart, specVersion: 3 })
  assert.equal(planNextRestart({ ...service, specVersion: 4 }, old, 0, 0, false).restart.attempts, 1)
  assert.equal(planNextRestart({ ...service, specVersion: 3 }, old, 0, 0, false).restart.attempts, 3)
})

test('the delay stays the same, however often and in whatever way tasks end', () => {
  const service = withPolicy({ Delay: 5 * second })
  const delay = (quickFailures: number, ranMs: number, state: TaskState = Failed) => {
    const task = aTask(service, { state, restart: { attempts: 9, quickFailures } })
    return planNextRestart(service, task, ranMs, 0, false)
  }
  for (const state of [Failed, Complete, Rejected]) assert.equal(delay(20, 100, state).delayMs, 5000)
  const stable = delay(8, 61_000)
  assert.deepEqual([stable.delayMs, stable.restart.quickFailures], [5000, 0])
})

test('a young task that a power failure ends does not count as a crash', () => {
  const service = withPolicy({})
  const crashed = aTask(service, { state: Failed })
  const lost = { ...crashed, status: { ...crashed.status, failure: 'lost' as const } }
  assert.equal(planNextRestart(service, crashed, 100, 0, false).restart.quickFailures, 1)
  assert.equal(planNextRestart(service, lost, 100, 0, false).restart.quickFailures, 0)
})

test('the successor is placed and prepared during the delay, and starts after it', async () => {
  const { h, id, fail } = await running({ Delay: 3 * second })
  await fail()
  await h.run(2900)
  const next = h.live(id)[0]
  assert.deepEqual([next?.status.state, next?.desiredState], [Ready, Ready])
  assert.equal(next?.slot, 1)
  await h.run(200)
  assert.equal(h.running(id).length, 1)
  await h.stop()
})

test('the default delay is 5 s', async () => {
  const { h, id, fail } = await running({})
  await fail()
  await h.run(4900)
  assert.equal(h.running(id).length, 0)
  await h.run(300)
  assert.equal(h.running(id).length, 1)
  await h.stop()
})

test('max attempts n give n+1 tasks', async () => {
  const { h, id } = await running({ Delay: 100 * ms, MaxAttempts: 2 })
  h.behaviours.set('app:1', { endsAfterMs: 50 })
  await h.report(h.running(id)[0]?.id ?? '', Failed)
  await h.run(60_000)
  assert.deepEqual(
    h.tasks(id).map(({ status }) => status.state),
    [Failed, Failed, Failed],
  )
  assert.equal(h.live(id).length, 0)
  await h.stop()
})

/** Starts `web` with three attempts. It depends on `db`, through the services in `between`, which have no tasks. */
async function withDatabase(between: readonly string[] = []) {
  const { h, id, fail } = await running({ MaxAttempts: 3 })
  const ids = [id]
  for (const name of between) ids.push(await h.createService(replicated(name, 0)))
  const db = await h.createService(
    replicated('db', 1, { TaskTemplate: { ContainerSpec: { Image: 'db:1' } } }),
  )
  const linked = h.store.update((tx) => {
    for (const [at, one] of [...ids, db].entries()) {
      const spec = { ...h.service(one).spec, Labels: { 'com.docker.stack.namespace': 'shop' } }
      const rule = { serviceName: spec.Name, condition: 'started', required: true, restart: false } as const
      const dependsOn = one === db ? [] : [{ ...rule, dependsOn: between[at] ?? 'db' }]
      tx.update('services', one, { spec, dependsOn })
    }
  })
  await Promise.all([linked, h.run(1000)])
  h.behaviours.set('app:1', { endsAfterMs: 500 })
  return { h, id, db, fail, failDatabase: () => h.report(h.running(db)[0]?.id ?? '', Failed) }
}

for (const [what, behaviour, between] of [
  ['is not healthy yet', { startMs: 45_000 }, []],
  ['recovers behind an open port', {}, []],
  ['is an indirect dependency', { startMs: 45_000 }, ['migrate']],
] as const) {
  test(`a service keeps its attempts while it fails for a database that ${what}`, async () => {
    const { h, id, fail, failDatabase } = await withDatabase(between)
    h.behaviours.set('db:1', behaviour)
    await fail()
    await failDatabase()
    await h.run(50_000)
    h.behaviours.delete('app:1')
    await h.run(15_000)
    assert.equal(h.running(id).length, 1)
    await h.stop()
  })
}

test('a service keeps its attempts while its database recovers from the loss of its node', async () => {
  const { h, id, db, fail } = await withDatabase()
  const node = h.running(db)[0]?.nodeId ?? ''
  await fail()
  h.silent.add(node)
  await h.setNodeState(node, 'down')
  await h.run(50_000)
  h.behaviours.delete('app:1')
  await h.run(15_000)
  assert.equal(h.running(id).length, 1)
  await h.stop()
})

test('a service that fails beside a working database uses up its attempts', async () => {
  for (const hasRestarted of [false, true]) {
    const { h, id, fail, failDatabase } = await withDatabase()
    if (hasRestarted) await failDatabase()
    await fail()
    await h.run(hasRestarted ? 160_000 : 30_000)
    assert.equal(h.live(id).length, 0)
    await h.stop()
  }
})

test('a service survives more reboots than it has attempts', async () => {
  const { h, id } = await running({ MaxAttempts: 1 })
  for (let reboots = 0; reboots < 3; reboots++) {
    const [task = assert.fail('it stays down')] = h.running(id)
    const status = { ...task.status, state: Failed, failure: 'lost' } as const
    await Promise.all([h.store.update((tx) => void tx.update('tasks', task.id, { status })), h.run(10_000)])
  }
  await h.stop()
})

test('a new leader continues to count attempts', async () => {
  const { h, id, fail } = await running({ Delay: 100 * ms, MaxAttempts: 2 })
  for (let attempt = 0; attempt < 3; attempt++) {
    await fail()
    await h.changeLeader()
    await h.run(2000)
  }
  assert.equal(h.tasks(id).length, 3)
  assert.equal(h.live(id).length, 0)
  await h.stop()
})

test('a new spec starts the count again', async () => {
  const { h, id, fail } = await running({ Delay: 100 * ms, MaxAttempts: 1 })
  await fail()
  await h.run(2000)
  await fail()
  await h.run(2000)
  assert.equal(h.live(id).length, 0)
  await h.updateService(id, withImage('app:2'))
  await h.until('running', () => h.running(id).length === 1)
  await h.run(10_000)
  await fail()
  await h.run(2000)
  assert.equal(h.running(id).length, 1)
  await h.stop()
})

test('a completed task is not replaced if the condition is on-failure', async () => {
  const { h, id } = await running({ Condition: 'on-failure', Delay: 0 })
  await h.report(h.running(id)[0]?.id ?? '', Complete)
  await h.run(30_000)
  assert.equal(h.live(id).length, 0)
  await h.stop()
})

test('a task that fails before its delayed start is replaced only after the delay', async () => {
  const { h, id, fail } = await running({ Delay: 10 * second })
  h.behaviours.set('app:1', { refuses: 'rejected' })
  await fail()
  await h.run(8000)
  assert.deepEqual(
    h
      .tasks(id)
      .map(({ status }) => status.state)
      .sort(inOrder),
    [Failed, Rejected],
  )
  await h.run(4000)
  assert.equal(h.tasks(id).length, 3)
  await h.stop()
})

test('a drained task is replaced without delay once it has stopped', async () => {
  const { h, id, nodes } = await running({ Delay: 50 * second })
  h.behaviours.set('app:1', { stopMs: 5000 })
  const node = h.running(id)[0]?.nodeId ?? ''
  await h.setAvailability(node, 'drain')
  await h.run(4000)
  assert.equal(h.live(id)[0]?.desiredState, Ready)
  await h.run(2000)
  assert.equal(h.running(id).length, 1)
  assert.notEqual(h.running(id)[0]?.nodeId, node)
  assert.equal(nodes.length, 2)
  await h.stop()
})

test('a task on a node that is down is replaced at once', async () => {
  const { h, id } = await running({ Delay: 50 * second })
  const node = h.running(id)[0]?.nodeId ?? ''
  h.silent.add(node)
  await h.setNodeState(node, 'down')
  await h.run(1000)
  assert.equal(h.running(id).length, 1)
  await h.stop()
})

test('a lost or drained task is replaced, and does not count as an attempt', async () => {
  for (const policy of [{ Condition: 'on-failure' }, { MaxAttempts: 1 }]) {
    const { h, id, nodes } = await running(policy)
    for (const node of nodes) {
      await h.setAvailability(node, 'active')
      const other = nodes.find((id) => id !== node) ?? ''
      await h.setAvailability(other, 'drain')
      await h.run(3000)
      assert.equal(h.running(id).length, 1, JSON.stringify(policy))
    }
    await h.stop()
  }
})

test('a replacement waits up to one minute for the old task to stop', async () => {
  const { h, id } = await running({ Delay: 0 })
  h.behaviours.set('app:1', { stopMs: 500_000 })
  await h.setAvailability(h.running(id)[0]?.nodeId ?? '', 'drain')
  await h.run(59_000)
  assert.equal(h.live(id)[0]?.status.state, Ready)
  await h.run(2000)
  assert.equal(h.running(id).length, 1)
  await h.stop()
})

test('a replacement waits longer if the grace period is longer', async () => {
  const h = new Harness()
  await h.addNodes(2)
  const ContainerSpec = { Image: 'app:1', StopGracePeriod: 300 * second }
  const id = await h.createService(replicated('db', 1, { TaskTemplate: { ContainerSpec } }))
  await h.until('running', () => h.running(id).length === 1)
  h.behaviours.set('app:1', { stopMs: 250_000 })
  await h.setAvailability(h.running(id)[0]?.nodeId ?? '', 'drain')
  await h.run(249_000)
  assert.equal(h.live(id)[0]?.status.state, Ready)
  await h.run(3000)
  assert.equal(h.running(id).length, 1)
  await h.stop()
})

for (const state of ['ready', 'down'] as const)
  test(`a replacement does not start beside a task on a disconnected node, until the node is ${state}`, async () => {
    const { h, id } = await running({ Delay: 0 })
    const node = h.running(id)[0]?.nodeId ?? ''
    h.silent.add(node)
    await h.setNodeState(node, 'disconnected')
    await h.setAvailability(node, 'drain')
    await h.run(110_000)
    assert.equal(h.live(id)[0]?.desiredState, Ready)
    h.silent.delete(node)
    await h.setNodeState(node, state)
    await h.run(2000)
    assert.equal(h.live(id)[0]?.status.state, Running)
    await h.stop()
  })

test('a replacement does not wait for a node that is down or removed', async () => {
  const { h, id } = await running({ Delay: 0 })
  h.behaviours.set('app:1', { stopMs: 500_000 })
  const node = h.running(id)[0]?.nodeId ?? ''
  await h.setAvailability(node, 'drain')
  await h.run(1000)
  assert.equal(h.live(id)[0]?.desiredState, Ready)
  h.silent.add(node)
  await h.setNodeState(node, 'down')
  await h.run(1000)
  assert.equal(h.running(id).length, 1)
  assert.equal(h.running(id)[0]?.desiredState, Running)
  await h.stop()
})

test('a current task without a kept release that ends while its candidate starts gets no second successor', () => {
  const service = aService({ TaskTemplate: { ContainerSpec: { Image: 'app:2' } } }, { specVersion: 2 })
  const old = aTask(service, { specVersion: 1, spec: { ContainerSpec: { Image: 'app:1' } }, state: Failed })
  const view = {
    service,
    nodeOf: () => aNode(),
    mayStop: () => true,
    lacksDependency: () => false,
    isExcused: () => false,
    fitsInsteadOf: () => false,
    isTied: () => false,
    nowMs: 0,
    ranMs: () => 0,
    failedUpdate: new Set<string>(),
  }
  const starting = aTask(service, { state: TaskState.Starting, rollout: { role: 'candidate' } })
  const kindsFor = (...tasks: (typeof old)[]) => planSlot({ ...view, tasks }).map(({ kind }) => kind)
  assert.deepEqual(kindsFor(old, starting), ['stop', 'commit'])
  assert.deepEqual(kindsFor(old), ['stop', 'create'])
})

test('a rollback replaces a failed task in spite of the restart policy', async () => {
  const { h, id } = await running({ Condition: 'none' }, 2)
  h.behaviours.set('app:2', { refuses: 'failed' })
  await h.updateService(id, withImage('app:2'))
  await h.until('paused', () => h.service(id).updateStatus?.state === 'paused')
  assert.equal(h.running(id).length, 1)
  await h.rollbackService(id)
  await h.until('running', () => h.running(id).length === 2)
  // A task that fails with the restored spec is not retried.
  await h.report(h.running(id)[0]?.id ?? '', Failed)
  await h.run(20_000)
  assert.equal(h.running(id).length, 1)
  await h.stop()
})
