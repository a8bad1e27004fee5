import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Task } from '../../../../src/model/objects.js'
import type { ServiceSpec, UpdateConfig } from '../../../../src/model/spec/index.js'
import { isOpeningPorts } from '../../../../src/model/tasks/task-predicates.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { listRevisions } from '../../../../src/manager/releases/revisions.js'
import { Harness, ms, replicated, second, withImage } from '../../../sim/orchestrator/harness.js'
import { inOrder } from './builders.js'

const { Failed, Running, Shutdown, Starting, Ready } = TaskState

/** Starts a cluster with a service whose tasks all run `app:1`. */
async function deployed(config: UpdateConfig, replicas = 4, more: ServiceSpec = {}) {
  const h = new Harness()
  await h.addNodes(3)
  const UpdateConfig = { Parallelism: 1, ...config }
  const TaskTemplate = { ContainerSpec: { Image: 'app:1' }, RestartPolicy: { Delay: 100 * ms } }
  const id = await h.createService(replicated('web', replicas, { UpdateConfig, TaskTemplate, ...more }))
  await h.until('running', () => h.running(id).length === replicas)
  await h.run(10_000)
  const image = (task: Task) => task.spec.ContainerSpec?.Image
  return {
    h,
    id,
    state: () => h.service(id).updateStatus?.state,
    message: () => h.service(id).updateStatus?.message,
    runs: (name: string) => h.running(id).filter((task) => image(task) === name).length,
    made: (name: string) => h.tasks(id).filter((task) => image(task) === name),
  }
}

/** For tests that watch a crash loop for long. Each restart costs CPU time. */
const slowRestarts = { TaskTemplate: { ContainerSpec: { Image: 'app:1' }, RestartPolicy: { Delay: second } } }

test('an update replaces every task, and records its start and end times', async () => {
  const { h, id, state, message, runs } = await deployed({})
  const beforeMs = h.env.nowMs()
  await h.updateService(id, withImage('app:2'))
  await h.run(20)
  assert.deepEqual([state(), message()], ['updating', 'update in progress'])
  await h.until('updated', () => runs('app:2') === 4)
  assert.equal(state(), 'updating')
  await h.until('completed', () => state() === 'completed')
  const status = h.service(id).updateStatus
  assert.equal(message(), 'update completed')
  assert.ok((status?.startedAtMs ?? 0) >= beforeMs)
  assert.ok((status?.completedAtMs ?? 0) > (status?.startedAtMs ?? 0))
  assert.equal(h.live(id).length, 4)
  await h.stop()
})

test('a change of replicas, labels or update settings starts no update', async () => {
  const { h, id, state } = await deployed({})
  await h.updateService(id, (spec) => ({
    ...spec,
    Labels: { a: 'b' },
    Mode: { Replicated: { Replicas: 6 } },
    UpdateConfig: {},
  }))
  await h.run(30_000)
  assert.equal(state(), undefined)
  assert.equal(h.running(id).length, 6)
  await h.stop()
})

test('the parallelism limits how many slots are updated at once', async () => {
  for (const [Parallelism, most] of [
    [1, 1],
    [2, 2],
    [0, 4],
  ] as const) {
    const { h, id, runs } = await deployed({ Parallelism })
    h.behaviours.set('app:2', { startMs: 1000 })
    await h.updateService(id, withImage('app:2'))
    let fewest = 4
    const look = () => {
      fewest = Math.min(fewest, h.running(id).length)
    }
    await h.watch('updated', () => runs('app:2') === 4, look)
    assert.equal(fewest, 4 - most, `parallelism ${Parallelism}`)
    await h.stop()
  }
})

test('the parallelism is 1 without any settings', async () => {
  const { h, id, runs } = await deployed({}, 3)
  await h.updateService(id, (spec) => {
    const { UpdateConfig, ...rest } = spec
    assert.ok(UpdateConfig)
    return withImage('app:2')(rest)
  })
  let fewest = 3
  const look = () => {
    fewest = Math.min(fewest, h.running(id).length)
  }
  await h.watch('updated', () => runs('app:2') === 3, look)
  assert.equal(fewest, 2)
  await h.stop()
})

test('the update waits for the delay after each slot is running', async () => {
  const { h, id, runs } = await deployed({ Delay: 10 * second }, 3)
  await h.updateService(id, withImage('app:2'))
  await h.run(5000)
  assert.equal(runs('app:2'), 1)
  await h.run(10_000)
  assert.equal(runs('app:2'), 2)
  await h.run(10_000)
  assert.equal(runs('app:2'), 3)
  await h.stop()
})

test('an update is complete when its last task has run for the monitor period', async () => {
  const { h, id, state, runs } = await deployed({ Monitor: 20 * second }, 2)
  await h.updateService(id, withImage('app:2'))
  await h.until('updated', () => runs('app:2') === 2)
  await h.run(19_000)
  assert.equal(state(), 'updating')
  await h.run(1500)
  assert.equal(state(), 'completed')
  await h.stop()
})

test('stop-first: the new task is prepared meanwhile, and starts when the old one has stopped', async () => {
  const { h, id, runs } = await deployed({}, 1)
  h.behaviours.set('app:1', { stopMs: 3000 })
  await h.updateService(id, withImage('app:2'))
  await h.run(2500)
  const states = h.tasks(id).map((task) => [task.status.state, task.desiredState])
  assert.deepEqual(states.sort(inOrder), [
    [Ready, Ready],
    [Running, Shutdown],
  ])
  await h.until('updated', () => runs('app:2') === 1)
  await h.stop()
})

test('start-first: the old task stops when the new one runs', async () => {
  const { h, id, message, runs } = await deployed({ Order: 'start-first' }, 2)
  h.behaviours.set('app:2', { startMs: 3000 })
  await h.updateService(id, withImage('app:2'))
  const updated = () => runs('app:2') === 2 && runs('app:1') === 0
  await h.watch('updated', updated, () => {
    assert.ok(h.running(id).length >= 2)
    assert.ok(h.live(id).length <= 3)
    assert.equal(message(), 'update in progress')
  })
  assert.equal(h.live(id).length, 2)
  await h.stop()
})

test('an update counts a new task as ready only once it accepts connections', async () => {
  for (const Order of ['start-first', 'stop-first'] as const) {
    const { h, id, runs } = await deployed({ Order }, 2)
    h.behaviours.set('app:2', { listenMs: 3000 })
    await h.updateService(id, withImage('app:2'))
    const least = Order === 'start-first' ? 2 : 1
    await h.watch(
      'updated',
      () => runs('app:2') === 2 && runs('app:1') === 0,
      () => {
        const serving = h.running(id).filter((task) => !isOpeningPorts(task))
        assert.ok(serving.length >= least, `${Order}: ${serving.length} of 2 take connections`)
      },
    )
    await h.stop()
  }
})

async function reportPortless(h: Harness, id: string): Promise<void> {
  const reported = h.store.update((tx) => {
    for (const task of h.running(id))
      tx.update('tasks', task.id, { status: { ...task.status, portWait: { kind: 'timed-out' } } })
  })
  await h.run(1000)
  await reported
}

test('an update does not wait for a task to listen if its predecessor never did', async () => {
  for (const Order of ['start-first', 'stop-first'] as const) {
    const { h, id, runs } = await deployed({ Order }, 3)
    await reportPortless(h, id)
    h.behaviours.set('app:2', { listenMs: 10_000 })
    await h.updateService(id, withImage('app:2'))
    await h.run(5000)
    assert.deepEqual([runs('app:1'), runs('app:2')], [0, 3], Order)
    await h.stop()
  }
})

test('an update of a service with published ports waits, even if no old task has listened yet', async () => {
  const { h, id, runs } = await deployed({}, 3, { EndpointSpec: { Ports: [{ TargetPort: 80 }] } })
  await reportPortless(h, id)
  h.behaviours.set('app:2', { listenMs: 10_000 })
  await h.updateService(id, withImage('app:2'))
  await h.run(5000)
  assert.deepEqual([runs('app:1'), runs('app:2')], [2, 1])
  await h.stop()
})

test('start-first: the old task stays if the new one fails, and there is never a third', async () => {
  const config = { Order: 'start-first', FailureAction: 'continue', Monitor: second }
  const { h, id, runs } = await deployed(config, 2)
  h.behaviours.set('app:2', { refuses: 'failed' })
  await h.updateService(id, withImage('app:2'))
  for (let step = 0; step < 1000; step++) {
    await h.run(10)
    assert.equal(runs('app:1'), 2)
    assert.ok(h.live(id).length <= 4)
  }
  h.behaviours.set('app:2', {})
  await h.until('updated', () => runs('app:2') === 2 && runs('app:1') === 0)
  await h.stop()
})

test('pause: a failure pauses the update and reports the reason', async () => {
  const { h, id, state, message, runs, made } = await deployed({})
  h.behaviours.set('app:2', { refuses: 'failed' })
  await h.updateService(id, withImage('app:2'))
  await h.until('paused', () => state() === 'paused')
  const failed = made('app:2').find((task) => task.status.state === Failed)
  assert.equal(message(), `update paused due to failure or early termination of task ${failed?.id}`)
  assert.equal(h.service(id).updateStatus?.completedAtMs, undefined)
  await h.run(20_000)
  assert.equal(state(), 'paused')
  assert.equal(runs('app:1'), 3)
  await h.stop()
})

test('any new update, even to the same spec, continues a paused one', async () => {
  const { h, id, state, runs } = await deployed({})
  h.behaviours.set('app:2', { refuses: 'failed' })
  await h.updateService(id, withImage('app:2'))
  await h.until('paused', () => state() === 'paused')
  h.behaviours.set('app:2', {})
  await h.updateService(id, (spec) => ({ ...spec }))
  await h.until('completed', () => state() === 'completed')
  assert.equal(runs('app:2'), 4)
  await h.stop()
})

test('continue: every slot is updated in spite of failures', async () => {
  const { h, id, state, made } = await deployed({ FailureAction: 'continue', Monitor: 500 * ms })
  h.behaviours.set('app:2', { refuses: 'failed' })
  await h.updateService(id, withImage('app:2'))
  await h.until('completed', () => state() === 'completed')
  const slots = new Set(made('app:2').map(({ slot }) => slot))
  assert.equal(slots.size, 4)
  await h.stop()
})

test('rollback: a failure restores the previous spec, which is then forgotten', async () => {
  const { h, id, state, message, runs, made } = await deployed({ FailureAction: 'rollback' })
  h.behaviours.set('app:2', { refuses: 'failed' })
  await h.updateService(id, withImage('app:2'))
  await h.until('rollback', () => state() === 'rollback_started')
  const failed = made('app:2').find((task) => task.status.state === Failed)
  assert.equal(message(), `update rolled back due to failure or early termination of task ${failed?.id}`)
  await h.until('rolled back', () => state() === 'rollback_completed')
  assert.equal(message(), 'rollback completed')
  assert.equal(runs('app:1'), 4)
  assert.equal(h.live(id).length, 4)
  const service = h.service(id)
  assert.equal(service.spec.TaskTemplate?.ContainerSpec?.Image, 'app:1')
  assert.equal(service.previousSpec, undefined)
  assert.equal(service.previousSpecVersion, undefined)
  // The revision history still contains the failed spec.
  const kept = listRevisions(h.store.view, id)
  assert.deepEqual(
    kept.map(({ spec, replacedBy }) => [spec.TaskTemplate?.ContainerSpec?.Image, replacedBy]),
    [
      ['app:1', 'update'],
      ['app:2', 'failure'],
    ],
  )
  await h.stop()
})

test("a rollback repairs the service immediately, without the failed task's restart delay", async () => {
  const TaskTemplate = { ContainerSpec: { Image: 'app:1' }, RestartPolicy: { Delay: 30 * second } }
  const { h, id, state, runs } = await deployed({ FailureAction: 'rollback' }, 1, { TaskTemplate })
  h.behaviours.set('app:2', { refuses: 'failed' })
  await h.updateService(id, withImage('app:2'))
  await h.until('rollback', () => state() === 'rollback_started')
  await h.run(2 * 1000)
  assert.equal(runs('app:1'), 1)
  await h.stop()
})

test('a failing rollback is paused, and stays so', async () => {
  const RollbackConfig = { Parallelism: 1, FailureAction: 'pause' }
  const { h, id, state, message } = await deployed({ FailureAction: 'rollback', Monitor: 4 * second }, 3, {
    RollbackConfig,
    ...slowRestarts,
  })
  h.behaviours.set('app:2', { endsAfterMs: 3000 })
  await h.updateService(id, withImage('app:2'))
  h.behaviours.set('app:1', { refuses: 'failed' })
  await h.until('rollback paused', () => state() === 'rollback_paused')
  assert.match(message() ?? '', /^update paused due to failure or early termination of task /)
  await h.run(60_000)
  assert.equal(state(), 'rollback_paused')
  await h.stop()
})

test('a rollback that fails in the same slot as its update is paused', async () => {
  const { h, id, state } = await deployed({ FailureAction: 'rollback' }, 1)
  for (const image of ['app:1', 'app:2']) h.behaviours.set(image, { refuses: 'failed' })
  await h.updateService(id, withImage('app:2'))
  await h.run(60_000)
  assert.equal(state(), 'rollback_paused')
  await h.stop()
})

test('a rollback whose failure action is rollback is paused when it fails', async () => {
  const RollbackConfig = { Parallelism: 1, FailureAction: 'rollback' }
  const { h, id, state, message } = await deployed({}, 3, { RollbackConfig })
  await h.updateService(id, withImage('app:2'))
  await h.until('completed', () => state() === 'completed')
  h.behaviours.set('app:1', { refuses: 'failed' })
  await h.rollbackService(id)
  await h.until('rollback paused', () => state() === 'rollback_paused')
  assert.match(message() ?? '', /^rollback paused due to failure or early termination of task /)
  await h.run(60_000)
  assert.equal(state(), 'rollback_paused')
  await h.stop()
})

test('a task that ends within its monitor period counts as a failure, and a later end does not', async () => {
  for (const [endsAfterMs, expected] of [
    [4000, 'paused'],
    [6000, 'completed'],
  ] as const) {
    const { h, id, state } = await deployed({ Monitor: 5 * second }, 2)
    h.behaviours.set('app:2', { endsAfterMs })
    await h.updateService(id, withImage('app:2'))
    await h.until('an end', () => state() === 'paused' || state() === 'completed')
    assert.equal(state(), expected)
    await h.stop()
  }
})

test('the ratio of failed slots decides, and each slot counts once', async () => {
  const { h, id, state } = await deployed({ MaxFailureRatio: 0.25, Monitor: 2 * second })
  h.behaviours.set('app:2', { endsAfterMs: 1000 })
  await h.updateService(id, withImage('app:2'))
  await h.until('a failure', () => h.service(id).updateStatus?.rollout?.failures === 1)
  // One failed slot of four is tolerated, however often it fails. The second one pauses the update.
  await h.until('paused', () => state() === 'paused')
  const { rollout } = h.service(id).updateStatus ?? {}
  assert.deepEqual(rollout, { slots: 4, failures: 2 })
  const failed = h.tasks(id).filter((task) => task.status.state === Failed)
  assert.ok(failed.length >= 2)
  assert.equal(new Set(failed.map(({ slot }) => slot)).size, 2)
  await h.stop()
})

test('a failed replacement counts if its slot has not counted yet', async () => {
  const { h, id, state, runs } = await deployed({ Monitor: 5 * second, Delay: 30 * second }, 3)
  await h.updateService(id, withImage('app:2'))
  await h.until('first', () => runs('app:2') === 1)
  await h.run(10_000)
  const first = () => h.running(id).find((task) => task.spec.ContainerSpec?.Image === 'app:2')?.id ?? ''
  await h.report(first(), Failed)
  await h.run(1000)
  assert.equal(state(), 'updating')
  await h.report(first(), Failed)
  await h.run(100)
  assert.equal(state(), 'paused')
  await h.stop()
})

test('a drained task does not count as a failure', async () => {
  const { h, id, state, runs, made } = await deployed({ Delay: second, Monitor: 30 * second }, 3)
  await h.updateService(id, withImage('app:2'))
  await h.until('first', () => runs('app:2') === 1)
  await h.setAvailability(made('app:2')[0]?.nodeId ?? '', 'drain')
  await h.until('updated', () => runs('app:2') === 3)
  await h.until('completed', () => state() === 'completed')
  await h.stop()
})

test('a rollback by a user swaps the specs, and the next one swaps them back', async () => {
  const { h, id, state, message, runs } = await deployed({}, 2)
  await h.updateService(id, withImage('app:2'))
  await h.until('completed', () => state() === 'completed')
  await h.rollbackService(id)
  await h.run(10)
  assert.deepEqual([state(), message()], ['rollback_started', 'manually requested rollback'])
  await h.until('rolled back', () => state() === 'rollback_completed')
  assert.equal(runs('app:1'), 2)
  await h.rollbackService(id)
  await h.until('and back', () => state() === 'rollback_completed' && runs('app:2') === 2)
  await h.stop()
})

test('a rollback by a user follows the rollback settings', async () => {
  const RollbackConfig = { Parallelism: 0, Order: 'start-first' }
  const { h, id, state, runs } = await deployed({}, 4, { RollbackConfig })
  await h.updateService(id, withImage('app:2'))
  await h.until('completed', () => state() === 'completed')
  h.behaviours.set('app:1', { startMs: 1000 })
  await h.rollbackService(id)
  await h.run(200)
  assert.equal(h.live(id).length, 8)
  await h.until('rolled back', () => runs('app:1') === 4 && h.live(id).length === 4)
  await h.stop()
})

test('a new spec replaces one that is being rolled out', async () => {
  const { h, id, state, runs, made } = await deployed({})
  h.behaviours.set('app:2', { startMs: 1000_000 })
  await h.updateService(id, withImage('app:2'))
  await h.run(5000)
  assert.equal(made('app:2')[0]?.status.state, Starting)
  await h.updateService(id, withImage('app:3'))
  await h.until('completed', () => state() === 'completed')
  assert.equal(runs('app:3'), 4)
  assert.equal(made('app:2').length, 1)
  await h.stop()
})

test('a removed service is not updated any further', async () => {
  const { h, id, made } = await deployed({ Delay: second })
  await h.updateService(id, withImage('app:2'))
  await h.run(500)
  await h.removeService(id)
  await h.until('no tasks', () => h.tasks(id).length === 0)
  const { entries } = h
  await h.run(60_000)
  assert.equal(h.entries, entries)
  assert.equal(made('app:2').length, 0)
  await h.stop()
})

test('slots that do not run are updated first', async () => {
  const { h, id, made } = await deployed({ Delay: 60 * second }, 3)
  const broken = h.running(id).find(({ slot }) => slot === 2)
  h.behaviours.set('app:1', { refuses: 'failed' })
  await h.report(broken?.id ?? '', Failed)
  await h.run(20)
  await h.updateService(id, withImage('app:2'))
  await h.run(1000)
  assert.deepEqual(
    made('app:2').map(({ slot }) => slot),
    [2],
  )
  await h.stop()
})

test('a slot whose task must not be restarted is updated like any other', async () => {
  const h = new Harness()
  await h.addNodes(1)
  const TaskTemplate = { ContainerSpec: { Image: 'app:1' }, RestartPolicy: { Condition: 'none' } }
  const id = await h.createService(replicated('once', 2, { TaskTemplate }))
  await h.until('running', () => h.running(id).length === 2)
  for (const { id: task } of h.running(id)) await h.report(task, TaskState.Complete)
  await h.run(10_000)
  assert.equal(h.live(id).length, 0)
  await h.updateService(id, (spec) => ({
    ...spec,
    TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: 1 },
  }))
  await h.until('running again', () => h.running(id).length === 2)
  await h.stop()
})

test('a new leader continues an update and its count of failures', async () => {
  const config = { MaxFailureRatio: 0.25, Monitor: second, FailureAction: 'rollback' }
  const { h, id, state, runs } = await deployed(config)
  h.behaviours.set('app:2', { refuses: 'failed' })
  await h.updateService(id, withImage('app:2'))
  await h.until('a failure', () => h.service(id).updateStatus?.rollout?.failures === 1)
  await h.changeLeader()
  await h.until('rollback', () => state() === 'rollback_started')
  await h.changeLeader()
  await h.until('rolled back', () => state() === 'rollback_completed')
  assert.equal(runs('app:1'), 4)
  await h.stop()
})

test('a new leader updates no more slots at once than the settings allow', async () => {
  const { h, id, state, made } = await deployed({ Parallelism: 2 }, 6)
  h.behaviours.set('app:2', { startMs: 300 })
  await h.updateService(id, withImage('app:2'))
  for (let change = 0; change < 10; change++) {
    await h.changeLeader()
    await h.run(400)
    assert.ok(h.running(id).length >= 4, h.describe())
  }
  await h.until('completed', () => state() === 'completed')
  assert.equal(made('app:2').length, 6)
  await h.stop()
})

test("a task's run time is known even if its end is not committed yet", async () => {
  const { h, id, state, runs } = await deployed({ Monitor: 2 * second, Delay: 60 * second }, 2)
  await h.updateService(id, withImage('app:2'))
  await h.until('first', () => runs('app:2') === 1)
  await h.run(10_000)
  const first = h.running(id).find((task) => task.spec.ContainerSpec?.Image === 'app:2')
  assert.ok(first?.nodeId !== undefined)
  const { id: taskId, nodeId, status } = first
  // A drain makes the loop plan the slot while the status report is still uncommitted.
  const drained = h.store.update((tx) => {
    tx.update('nodes', nodeId, { spec: { Availability: 'drain' } })
  })
  await h.run(1)
  const reported = h.store.update((tx) => {
    tx.update('tasks', taskId, { status: { ...status, state: Failed, timestampMs: tx.nowMs } })
  })
  await h.run(1000)
  await Promise.all([drained, reported])
  assert.equal(state(), 'updating')
  await h.stop()
})

test('the new task of an earlier update stops at once, and the serving one stays', async () => {
  const { h, id } = await deployed({ Order: 'start-first' }, 1)
  h.behaviours.set('app:2', { startMs: 1000_000 })
  await h.updateService(id, withImage('app:2'))
  await h.run(3000)
  h.behaviours.set('app:3', { startMs: 5000 })
  await h.updateService(id, withImage('app:3'))
  await h.run(3000)
  const images = h.live(id).map((task) => task.spec.ContainerSpec?.Image)
  assert.deepEqual(images.sort(inOrder), ['app:1', 'app:3'])
  await h.until('updated', () => h.live(id).length === 1 && h.running(id).length === 1)
  await h.stop()
})

for (const Order of ['stop-first', 'start-first']) {
  for (const config of [{ FailureAction: 'continue' }, { MaxFailureRatio: 1 }]) {
    test(`a new leader does not wait for the failed slots of a ${Order} update with ${JSON.stringify(config)}`, async () => {
      const { h, id, state, made } = await deployed({ Order, Delay: 10 * second, ...config }, 3, slowRestarts)
      h.behaviours.set('app:2', { refuses: 'failed' })
      await h.updateService(id, withImage('app:2'))
      const slots = () => new Set(made('app:2').map(({ slot }) => slot)).size
      await h.until('a restart', () => made('app:2').length === 2)
      await h.changeLeader()
      await h.run(5000)
      assert.equal(slots(), 1)
      await h.run(30_000)
      assert.deepEqual([state(), slots()], ['completed', 3])
      const { updateStatus } = h.service(id)
      await h.changeLeader()
      await h.run(1000)
      assert.deepEqual(h.service(id).updateStatus, updateStatus)
      await h.stop()
    })
  }
}

test('a start-first rollback that tolerates its failures leaves the old tasks running', async () => {
  const RollbackConfig = { Parallelism: 0, Order: 'start-first', FailureAction: 'continue' }
  const { h, id, state } = await deployed({ Order: 'stop-first' }, 3, { RollbackConfig })
  await h.updateService(id, withImage('app:2'))
  await h.until('the update', () => state() === 'completed')
  const serving = h.running(id)
  h.behaviours.set('app:1', { refuses: 'failed' })
  await h.rollbackService(id)
  await h.run(30_000)
  assert.deepEqual([state(), h.running(id)], ['rollback_completed', serving])
  await h.stop()
})
