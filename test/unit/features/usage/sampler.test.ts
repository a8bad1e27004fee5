import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { usageStepMs, usageSteps, type Metric } from '../../../../src/features/usage/calls.js'
import { wholeNode } from '../../../../src/features/usage/history.js'
import {
  maxFilledSteps,
  minReadingGapMs,
  UsageSampler,
} from '../../../../src/features/usage/worker/sampler.js'
import type { Meter } from '../../../../src/worker/executor/meter.js'
import { SimMeter } from '../../../../src/worker/executor/sim/executor.js'
import { aTask } from '../../../lib/fakes/builders.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

/** A task that uses one CPU and 100 bytes on the simulated engine. */
function local(id: string, serviceId: string, state: TaskState = TaskState.Running) {
  const spec = { Resources: { Reservations: { NanoCPUs: 2e9, MemoryBytes: 200 } } }
  const container = { containerId: id, pid: 1, exitCode: 0 }
  return {
    task: { ...aTask({ id, serviceId, spec }), networks: [] },
    status: { state, timestampMs: 0, message: '', container },
  }
}

function setUp(...tasks: ReturnType<typeof local>[]) {
  const env = new SimulatedEnv()
  const meter: Meter = new SimMeter(env)
  const traffic = new Map<string, { requests: number; errors: number }>()
  const sampler = new UsageSampler(
    env,
    meter,
    () => tasks,
    () => new Map(traffic),
  )
  sampler.start()
  const startMs = env.nowMs()
  /** Returns all steps since the start. */
  const read = (subject: string, metric: Metric) =>
    sampler.history.read(subject, metric, {
      startMs,
      stepMs: usageStepMs,
      steps: (env.nowMs() - startMs) / usageStepMs,
    })
  return { env, meter, sampler, tasks, traffic, read }
}

test('a report has the memory of a running task at once, and its CPUs from the second reading on', async () => {
  const { env, sampler } = setUp(local('a', 'web'), local('b', 'web', TaskState.Failed))
  assert.deepEqual((await sampler.report()).tasks, [{ id: 'a', memoryBytes: 100 }])
  await env.advanceAsync(minReadingGapMs)
  const { node, tasks } = await sampler.report()
  assert.deepEqual(tasks, [{ id: 'a', nanoCpus: 1e9, memoryBytes: 100 }])
  assert.deepEqual(node, { nanoCpus: 1e9, memoryBytes: 100 })
})

test('requests in quick succession share a reading, and a stopped sampler takes none', async (t) => {
  const { env, meter, sampler } = setUp()
  await env.advanceAsync(minReadingGapMs)
  const { mock } = t.mock.method(meter, 'measure')
  await Promise.all([sampler.report(), sampler.sample()])
  await env.advanceAsync(minReadingGapMs - 1)
  await sampler.report()
  sampler.stop()
  await env.advanceAsync(2 * usageStepMs)
  assert.equal(mock.callCount(), 1)
})

test('the history of a service adds its tasks, and outlasts them', async () => {
  const { env, sampler, tasks } = setUp(local('a', 'web'), local('b', 'web'), local('c', 'db'))
  await env.advanceAsync(usageStepMs)
  tasks.shift()
  await env.advanceAsync(usageStepMs)
  tasks.shift()
  await env.advanceAsync(usageStepMs)
  const historyOf = async (...ids: string[]) => (await sampler.report(ids)).history
  assert.deepEqual(await historyOf('web'), { nanoCpus: [2e9, 1e9, 0], memoryBytes: [200, 100, 0] })
  assert.deepEqual((await historyOf('web', 'db', 'other')).memoryBytes, [300, 200, 100])
  assert.deepEqual((await sampler.report()).history.nanoCpus, [3e9, 2e9, 1e9])
})

test('a counter that starts again gives no negative use', async () => {
  const { env, meter, sampler } = setUp()
  await env.advanceAsync(minReadingGapMs)
  for (const cpuSeconds of [50, 1]) {
    const node = { cpuSeconds, memoryBytes: 1 }
    meter.measure = () => Promise.resolve({ atMs: env.monotonicMs(), node, tasks: new Map() })
    await env.advanceAsync(minReadingGapMs)
    await sampler.sample()
  }
  assert.deepEqual((await sampler.report()).node, { memoryBytes: 1 })
})

test('a failed reading fails the report, but the history continues, also without a disk', async (t) => {
  const { env, meter, sampler } = setUp(local('a', 'web'))
  await env.advanceAsync(0)
  const { mock } = t.mock.method(meter, 'measure', () => Promise.reject(new Error('too many open files')))
  meter.diskSpace = () => Promise.reject(new Error('the engine is down'))
  await env.advanceAsync(usageStepMs)
  await assert.rejects(sampler.report(), /too many open files/)
  mock.restore()
  await env.advanceAsync(usageStepMs)
  const { history, disk } = await sampler.report()
  assert.deepEqual([history.nanoCpus, disk], [[1e9, 1e9], undefined])
})

test('the disk is measured once a minute, and a report has an hour', async (t) => {
  const { env, meter, sampler } = setUp()
  const { mock } = t.mock.method(meter, 'diskSpace')
  for (let step = 1; step < 2 * usageSteps; step++) await env.advanceAsync(usageStepMs)
  assert.equal(mock.callCount(), 120)
  assert.deepEqual((await sampler.report()).diskHistory, Array(60).fill(20 * 2 ** 30))
})

test("each step has the requests since the one before, also after the proxy's count has started again", async () => {
  const { env, traffic, read } = setUp()
  await env.advanceAsync(0)
  for (const requests of [10, 10, 25, 4]) {
    traffic.set('web', { requests, errors: requests === 25 ? 3 : 0 })
    await env.advanceAsync(usageStepMs)
  }
  assert.deepEqual(
    [read('web', 'requests'), read('web', 'errors')],
    [
      [10, 0, 15, 4],
      [0, 0, 3, 0],
    ],
  )
})

test('a late sample fills the steps since the last one, but a clock that is set far ahead leaves a gap', async () => {
  const { env, traffic, read } = setUp(local('a', 'web'))
  await env.advanceAsync(0)
  traffic.set('web', { requests: 10, errors: 0 })
  env.jump(3 * usageStepMs)
  await env.advanceAsync(0)
  assert.deepEqual(
    [read('web', 'nanoCpus'), read('web', 'requests')],
    [
      [1e9, 1e9, 1e9],
      [3, 3, 4],
    ],
  )
  env.stepClock(maxFilledSteps * usageStepMs)
  await env.advanceAsync(usageStepMs)
  assert.deepEqual(read(wholeNode, 'memoryBytes').slice(-2), [null, 100])
})
