import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { computeServiceState } from '../../../../src/manager/orchestrator/index.js'
import type { ServiceSpec } from '../../../../src/model/spec/index.js'
import { isRunning } from '../../../../src/model/tasks/task-predicates.js'
import { listForConvergence } from '../../../../src/routes/convergence.js'
import { Harness, replicated, withImage } from '../../../sim/orchestrator/harness.js'
import { passesEarly } from './shop.js'

const minuteMs = 60_000

/** Runs `app:1` on one node. */
async function openWeb(t: TestContext, more: ServiceSpec = {}, replicas = 1) {
  const h = new Harness()
  t.after(() => h.stop())
  const [node = ''] = await h.addNodes(1)
  const id = await h.createService(replicated('web', replicas, more))
  await h.run(10_000)
  const images = () => h.running(id).map(({ spec }) => spec.ContainerSpec?.Image ?? '')
  return {
    h,
    id,
    node,
    images,
    update: () => h.service(id).updateStatus,
    state: () => computeServiceState(h.store.view, h.service(id), h.store.clock.nowMs()).state,
    /** Updates to `app:2`, and freezes the node as soon as that runs. */
    updateAndFreeze: async () => {
      await h.updateService(id, withImage('app:2'))
      await h.until('app:2', () => images().includes('app:2'))
      h.silent.add(node)
    },
  }
}

for (const Order of ['stop-first', 'start-first'])
  for (const [FailureAction, expected] of [
    ['pause', 'paused'],
    ['rollback', 'rollback_completed'],
  ] as const)
    test(`a ${Order} update to a task that never listens is ${expected} after five minutes`, async (t) => {
      const { h, id, update } = await openWeb(t, { UpdateConfig: { Order, FailureAction } })
      h.behaviours.set('app:2', { listenMs: 1e9 })
      await h.updateService(id, withImage('app:2'))
      await h.run(4 * minuteMs)
      await h.changeLeader()
      assert.equal(update()?.state, 'updating')
      await h.run(2 * minuteMs)
      assert.equal(update()?.state, expected)
      assert.match(update()?.cause?.text ?? '', /^made no progress for 5m: web\.1 accepts no connections/)
    })

test('a slow pull does not count against the time that a task has to listen', async (t) => {
  const { h, id, update } = await openWeb(t)
  h.behaviours.set('app:2', { pullMs: 20 * minuteMs, listenMs: 4 * minuteMs })
  await h.updateService(id, withImage('app:2'))
  await h.run(25 * minuteMs)
  assert.equal(update()?.state, 'completed')
})

test('a crash while the node is frozen pauses the update, however late the node reports it', async (t) => {
  const { h, id, update, state, updateAndFreeze } = await openWeb(t)
  await updateAndFreeze()
  await h.run(12_000)
  await h.changeLeader()
  await h.run(1000)
  assert.deepEqual([update()?.state, state()], ['updating', 'updating'])
  await h.fail(h.running(id))
  await h.run(100)
  assert.equal(update()?.state, 'paused')
})

for (const mode of [{}, { Mode: { Global: {} } }])
  test(`an update of a ${mode.Mode ? 'global' : 'replicated'} service completes only when its lost node is back`, async (t) => {
    const { h, node, update, images, updateAndFreeze } = await openWeb(t, mode)
    await updateAndFreeze()
    await h.run(15_000)
    await h.setNodeState(node, 'down')
    await h.run(minuteMs)
    assert.equal(update()?.state, 'updating')
    h.silent.clear()
    await h.setNodeState(node, 'ready')
    await h.run(10_000)
    assert.deepEqual([update()?.state, images()], ['completed', ['app:2']])
  })

test('a rollback is watched until Docker would have checked its task', async (t) => {
  const { h, id, update } = await openWeb(t)
  await h.updateService(id, withImage('app:2'))
  await h.run(10_000)
  h.behaviours.set('app:1', { ...passesEarly, endsAfterMs: 20_000 })
  await h.rollbackService(id)
  await h.run(minuteMs)
  assert.equal(update()?.state, 'rollback_paused')
})

test('a start-first update that continues past tasks that cannot start ends paused', async (t) => {
  const UpdateConfig = { Parallelism: 1, FailureAction: 'continue', Order: 'start-first' }
  const { h, id, images, update } = await openWeb(t, { UpdateConfig }, 2)
  h.behaviours.set('app:2', { refuses: 'start' })
  await h.updateService(id, withImage('app:2'))
  await h.run(minuteMs)
  assert.deepEqual([update()?.state, images()], ['paused', ['app:1', 'app:1']])
})

for (const config of [{ FailureAction: 'continue' }, { MaxFailureRatio: 1 }])
  test(`an update with ${Object.keys(config).join()} does not complete while a replica has returned to the old release`, async (t) => {
    const { h, id, images, update } = await openWeb(t, { UpdateConfig: { Parallelism: 1, ...config } }, 3)
    h.behaviours.set('app:2', { refuses: 'start' })
    await h.updateService(id, withImage('app:2'))
    await h.until('a failure', () => update()?.rollout?.failures === 1)
    h.behaviours.clear()
    await h.run(minuteMs)
    assert.deepEqual([update()?.state, images().sort()], ['paused', ['app:1', 'app:2', 'app:2']])
    await h.updateService(id, (same) => same)
    await h.run(minuteMs)
    assert.deepEqual([update()?.state, images()], ['completed', ['app:2', 'app:2', 'app:2']])
  })

for (const isFrozen of [false, true])
  test(`Docker's CLI ${isFrozen ? 'stops seeing the task of a frozen node' : 'keeps seeing a working task'} as running`, async (t) => {
    const { h, id, updateAndFreeze } = await openWeb(t)
    const { view, clock } = h.store
    await updateAndFreeze()
    if (!isFrozen) h.silent.clear()
    await h.run(4800)
    const [answer] = await Promise.all([
      listForConvergence(h.env, view, clock, () => h.running(id)),
      h.run(2500),
    ])
    assert.deepEqual(answer.map(isRunning), [!isFrozen])
  })
