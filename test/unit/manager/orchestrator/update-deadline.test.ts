import assert from 'node:assert/strict'
import { test } from 'node:test'
import { encodeTask } from '../../../../src/routes/convert/task.js'
import type { TaskResponse } from '../../../../src/routes/schema/types.js'
import { computeServiceState } from '../../../../src/manager/orchestrator/index.js'
import type { PortFault } from '../../../../src/model/objects.js'
import type { UpdateConfig } from '../../../../src/model/spec/index.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { listRevisions } from '../../../../src/manager/releases/revisions.js'
import { Harness, replicated, second, withImage } from '../../../sim/orchestrator/harness.js'

const minuteMs = 60_000
const dayMs = 24 * 60 * minuteMs

/** Starts the update of three replicas to `app:2`, which takes `startMs` to start. The deadline is ten minutes. */
async function updating(config: UpdateConfig, startMs = dayMs) {
  const h = new Harness()
  await h.addNodes(1)
  const Labels = { 'skep.update.deadline': '10m' }
  const id = await h.createService(
    replicated('web', 3, { Labels, UpdateConfig: { Parallelism: 1, ...config } }),
  )
  await h.until('running', () => h.running(id).length === 3)
  h.behaviours.set('app:2', { startMs })
  await h.updateService(id, withImage('app:2'))
  return {
    h,
    id,
    state: () => h.service(id).updateStatus?.state,
    message: () => h.service(id).updateStatus?.message ?? '',
    made: () => h.tasks(id).filter(({ spec }) => spec.ContainerSpec?.Image === 'app:2').length,
  }
}

for (const Order of ['stop-first', 'start-first']) {
  test(`a ${Order} update pauses at its deadline, also under a new leader with another clock`, async () => {
    const { h, state, message, made } = await updating({ Order, MaxFailureRatio: 1 })
    await h.run(5 * minuteMs)
    h.stepClock(dayMs, 'follower')
    await h.changeLeader()
    await h.run(4.9 * minuteMs)
    assert.equal(state(), 'updating')
    await h.run(0.2 * minuteMs)
    assert.equal(state(), 'paused')
    assert.match(message(), /^update paused after 10m without progress: web\.\d is starting on node001$/)
    assert.equal(made(), 1)
    await h.stop()
  })
}

test('the deadline rolls an update back, and pauses a rollback that makes no progress either', async () => {
  const { h, id, state, message } = await updating({ FailureAction: 'rollback' })
  h.behaviours.set('app:1', { listenMs: dayMs })
  await h.run(11 * minuteMs)
  assert.equal(state(), 'rollback_started')
  assert.match(message(), /^update rolled back after 10m without progress: web/)
  assert.equal(listRevisions(h.store.view, id).at(-1)?.replacedBy, 'failure')
  await h.run(10 * minuteMs)
  assert.equal(state(), 'rollback_paused')
  assert.match(message(), /web\.\d accepts no connections on node001$/)
  await h.stop()
})

test('the status still names the waiting task after the rollback', async () => {
  const { h, id, state } = await updating({ FailureAction: 'rollback' })
  await h.run(11 * minuteMs)
  assert.equal(state(), 'rollback_completed')
  assert.match(
    computeServiceState(h.store.view, h.service(id), h.store.clock.nowMs()).reason,
    /^the update to revision 2 failed and was rolled back after 10m without progress: web\.\d is starting on node001$/,
  )
  await h.stop()
})

test('with the action continue, each deadline lets the next slot begin', async () => {
  const { h, state, message, made } = await updating({ FailureAction: 'continue' })
  await h.run(11 * minuteMs)
  assert.deepEqual([state(), made()], ['updating', 2])
  assert.match(message(), /^continuing after 10m without progress: web/)
  await h.run(20 * minuteMs)
  assert.deepEqual([state(), made()], ['completed', 3])
  await h.stop()
})

test('slow tasks and long delays do not add up to the deadline', async () => {
  const { h, state } = await updating({ Delay: 3600 * second }, 9 * minuteMs)
  await h.run(65 * minuteMs)
  await h.changeLeader()
  await h.run(180 * minuteMs)
  assert.equal(state(), 'completed')
  await h.stop()
})

test('each task that starts extends the deadline for those that wait', async () => {
  const { h, id, state } = await updating({ Parallelism: 2 })
  await h.run(8 * minuteMs)
  const starting = h.live(id).findLast(({ spec }) => spec.ContainerSpec?.Image === 'app:2')
  await h.report(starting?.id ?? '', TaskState.Running)
  await h.run(9 * minuteMs)
  assert.equal(state(), 'updating')
  await h.run(2 * minuteMs)
  assert.equal(state(), 'paused')
  await h.stop()
})

/** Updates a service with a published port and no deadline to `app:2`, whose tasks report `portFault`. */
async function updatedToDeaf(portFault: PortFault, { didListen = true } = {}) {
  const Ports = [{ TargetPort: 80 }]
  const h = new Harness()
  await h.addNodes(1)
  const UpdateConfig = { Order: 'start-first', FailureAction: 'rollback' }
  const id = await h.createService(replicated('web', 1, { UpdateConfig, EndpointSpec: { Ports } }))
  const images = () => h.running(id).map(({ spec }) => spec.ContainerSpec?.Image)
  const report = async (image: string) => {
    await h.until(image, () => images().includes(image))
    const reported = h.store.update((tx) => {
      for (const { id: taskId, spec, status } of h.running(id))
        if (spec.ContainerSpec?.Image === image)
          tx.update('tasks', taskId, {
            endpoint: { spec: { Ports }, ports: Ports, virtualIPs: [] },
            status: { ...status, portWait: { kind: 'timed-out', fault: portFault } },
          })
    })
    await h.run(1000)
    await reported
  }
  await h.until('running', () => images().length === 1)
  if (!didListen) await report('app:1')
  h.behaviours.set('app:2', { listenMs: dayMs })
  await h.updateService(id, withImage('app:2'))
  await report('app:2')
  return { h, images, state: () => computeServiceState(h.store.view, h.service(id), h.store.clock.nowMs()) }
}

test('an update keeps the old task and waits, if connections do not reach the new one', async () => {
  for (const portFault of [
    { text: 'listens on 8080, not on 80', listensElsewhere: true },
    { text: 'does not listen on port 80' },
  ] as const) {
    const { h, state } = await updatedToDeaf(portFault)
    await h.run(60 * minuteMs)
    assert.deepEqual(state().reason.split('; ').slice(1), [
      `web.1 on node001 ${portFault.text}`,
      'if that is intended, give the service a health check',
    ])
    const shown = h.store.view.tasks.list().map((task) => {
      const { Spec, Status } = JSON.parse(encodeTask(task, () => undefined).toString()) as TaskResponse
      return `${Spec.ContainerSpec?.Image} ${Status.State}`
    })
    assert.deepEqual(shown.sort(), ['app:1 running', 'app:2 starting'])
    await h.stop()
  }
})

test('a service that never listened on its published port can be updated', async () => {
  const { h, images, state } = await updatedToDeaf(
    { text: 'does not listen on port 80' },
    { didListen: false },
  )
  await h.run(0.5 * minuteMs)
  assert.deepEqual([images(), state().state], [['app:2'], 'converged'])
  await h.stop()
})
