import assert from 'node:assert/strict'
import { test } from 'node:test'
import { stepCallMs, StepRunner } from '../../../src/migrate/host/step-runner.js'
import type { HostStep, MigrationPlan } from '../../../src/migrate/protocol.js'
import { sleep } from '../../../src/env/env.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'
import { aPlan } from './fixture.js'

const first = aPlan()
const undo = aPlan({ id: 'second', goal: 'undo', coordinatorId: 'm2' })

function hostWith(plan?: MigrationPlan) {
  const env = new SimulatedEnv()
  const host = { plan, managerIds: ['m1', 'm2'], begun: [] as string[], stepMs: 0, failures: 0 }
  const runner = new StepRunner(env, {
    currentPlan: () => host.plan,
    managerIds: () => Promise.resolve(host.managerIds),
    async perform(step, next) {
      host.begun.push(step)
      await sleep(env, host.stepMs)
      if (host.failures-- > 0) throw new Error('the disk is full')
      if (step === 'prepare' || step === 'recall') host.plan = next
    },
  })
  const run = async (step: HostStep, order: MigrationPlan, callerId = order.coordinatorId) => {
    const [hasEnded] = await Promise.all([runner.run(callerId, step, order), env.advanceAsync(stepCallMs)])
    return hasEnded
  }
  return { host, run }
}

test('a host without a journal accepts only the first step of an order, or its last', async () => {
  const { host, run } = hostWith()
  for (const step of ['stop-tasks', 'stop-docker', 'start-skep', 'recall', 'leave-skep'] as const)
    await assert.rejects(run(step, first), { code: 'Aborted' })
  for (const step of ['clean', 'prepare', 'stop-tasks'] as const) assert.deepEqual(await run(step, first), [])
  assert.deepEqual(host.begun, ['clean', 'prepare', 'stop-tasks'])
})

test("a manager can neither send another's steps, nor take an order over by its ID", async () => {
  const { host, run } = hostWith(first)
  await assert.rejects(run('stop-tasks', first, 'm2'), { code: 'PermissionDenied' })
  await assert.rejects(run('stop-tasks', { ...first, coordinatorId: 'm2' }), { code: 'Aborted' })
  for (const step of ['prepare', 'clean'] as const)
    await assert.rejects(run(step, aPlan({ id: 'second' })), { code: 'Aborted' })
  assert.deepEqual(host.begun, [])
})

test('a demoted manager can open no order', async () => {
  const { host, run } = hostWith(first)
  host.managerIds = ['m1']
  await assert.rejects(run('recall', undo), { code: 'PermissionDenied' })
  await assert.rejects(run('clean', { ...undo, goal: 'finish' }), { code: 'PermissionDenied' })
  assert.deepEqual(host.begun, [])
})

test('an undo replaces a switch, even a step of it that already waits', async () => {
  const { host, run } = hostWith(first)
  host.stepMs = 2.5 * stepCallMs
  assert.deepEqual([await run('recall', undo), await run('stop-docker', first)], [null, null])
  await assert.rejects(run('stop-docker', first), { code: 'Aborted' })
  await assert.rejects(run('start-skep', first), { code: 'Aborted' })
  assert.deepEqual(host.begun, ['recall'])
})

test('a long step runs once for many calls, and again after a failure', async () => {
  const { host, run } = hostWith(first)
  Object.assign(host, { stepMs: 1.5 * stepCallMs, failures: 1 })
  assert.equal(await run('stop-tasks', first), null)
  await assert.rejects(run('stop-tasks', first), { code: 'Unknown', message: 'the disk is full' })
  assert.deepEqual([await run('stop-tasks', first), await run('stop-tasks', first)], [null, []])
  assert.deepEqual(host.begun, ['stop-tasks', 'stop-tasks'])
})
