import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ContainerInspect } from '../../../../src/client/responses.js'
import { HealthRunner, planCheck } from '../../../../src/worker/executor/dockerd/health-runner.js'
import { formatTime } from '../../../../src/model/text/time.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const s = 1e9

function container(startedMs: number, ends: readonly string[], status = 'running'): ContainerInspect {
  return {
    Id: 'c1',
    State: {
      Status: status,
      Running: status === 'running',
      Pid: 1,
      ExitCode: 0,
      Error: '',
      StartedAt: formatTime(startedMs),
      Health: { Status: 'starting', Log: ends.map((End) => ({ End })) },
    },
    Config: {
      Image: 'i',
      Tty: false,
      Labels: null,
      Healthcheck: { Test: ['CMD', 'true'], Interval: 5 * s, Timeout: 2 * s, Retries: 2 },
    },
    NetworkSettings: {},
  }
}

test('a check is due one interval after the last one, and later if a timer of the engine may run it', () => {
  const startedMs = 1_000_000
  const end = formatTime(startedMs + 7000)
  assert.equal(planCheck(container(startedMs, []), undefined)?.dueMs, startedMs + 6500)
  assert.equal(planCheck(container(startedMs, [end]), undefined)?.dueMs, startedMs + 13_500)
  assert.equal(planCheck(container(startedMs, [end]), end)?.dueMs, startedMs + 12_000)
  const older = formatTime(startedMs - 60_000)
  assert.equal(planCheck(container(startedMs, [older]), undefined)?.dueMs, startedMs + 6500)
  const none = container(startedMs, [])
  for (const Healthcheck of [null, { Test: ['NONE'] }, {}]) {
    assert.equal(planCheck({ ...none, Config: { ...none.Config, Healthcheck } }, undefined), undefined)
  }
})

/** Creates an engine with one container whose health check takes `runMs`. With `timerMs`, the engine runs it too. */
function bed(runMs: number, timerMs?: number) {
  const check = { runMs }
  const env = new SimulatedEnv()
  const startedMs = env.nowMs()
  const ends: string[] = []
  const runs: number[] = []
  const tick = () => {
    ends.push(formatTime(env.nowMs()))
    if (timerMs !== undefined) env.after(timerMs, tick)
  }
  if (timerMs !== undefined) tick()
  const api = {
    inspectContainer: () => Promise.resolve(container(startedMs, [...ends])),
    runHealthCheck: (_id: string, signal: AbortSignal) =>
      new Promise<void>((resolve, reject) => {
        runs.push(env.nowMs() - startedMs)
        signal.addEventListener('abort', () => reject(signal.reason as Error))
        env.after(check.runMs, () => {
          ends.push(formatTime(env.nowMs()))
          resolve()
        })
      }),
  }
  const runner = new HealthRunner(env, api)
  return { env, runner, check, runs, startedMs, container: () => container(startedMs, [...ends]) }
}

test('checks that the engine does not run are run at their interval', async () => {
  const { env, runner, runs } = bed(1000)
  let told = 0
  const stop = runner.watch('c1', () => told++)
  await env.advanceAsync(20_000)
  // The first check waits for the engine's timer. Each later check starts one interval after the previous one ends.
  assert.deepEqual(runs, [6500, 12_500, 18_500])
  assert.equal(told, 3)
  stop()
  await env.advanceAsync(60_000)
  assert.equal(runs.length, 3)
})

test('the interval of checks does not depend on the wall clock', async () => {
  const { env, runner, runs } = bed(1000)
  const stop = runner.watch('c1', () => undefined)
  await env.advanceAsync(8000)
  env.stepClock(-3_600_000)
  await env.advanceAsync(14_000)
  assert.equal(runs.length, 3)
  stop()
})

test("Skep does not run checks that the engine's timer runs", async () => {
  const { env, runner, runs } = bed(1000, 5900)
  const stop = runner.watch('c1', () => undefined)
  await env.advanceAsync(60_000)
  assert.deepEqual(runs, [])
  stop()
})

test('a check that hangs makes the container unhealthy after its retries', async () => {
  const { env, runner, container: now } = bed(1e9)
  const stop = runner.watch('c1', () => undefined)
  await env.advanceAsync(9000)
  assert.equal(runner.judge(now()).State.Health?.Status, 'starting')
  await env.advanceAsync(8000)
  assert.equal(runner.judge(now()).State.Health?.Status, 'unhealthy')
  stop()
  assert.equal(runner.judge(now()).State.Health?.Status, 'starting')
})

test('a container recovers when its check no longer hangs', async () => {
  const { env, runner, check, container: now } = bed(1e9)
  const stop = runner.watch('c1', () => undefined)
  await env.advanceAsync(17_000)
  check.runMs = 10
  await env.advanceAsync(17_000)
  assert.equal(runner.judge(now()).State.Health?.Status, 'starting')
  stop()
})
