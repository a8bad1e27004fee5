import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ContainerInspect } from '../../../../src/client/responses.js'
import { sleep } from '../../../../src/env/env.js'
import { second } from '../../../../src/model/text/duration.js'
import { passesEarly } from '../../../../src/worker/executor/dockerd/early-check.js'
import { runFor } from '../../../lib/fakes/run-for.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

/** Plays the first ten minutes of a container. */
async function start(
  { healthyAtMs = 0, listensAtMs = 0, checkMs = 0, startInterval = 0 },
  config: Partial<ContainerInspect['Config']> = {},
) {
  const env = new SimulatedEnv()
  const { signal } = new AbortController()
  const beganMs = env.monotonicMs()
  const ageMs = () => env.monotonicMs() - beganMs
  const container = {
    Id: 'c1',
    State: { Status: 'running', Running: true, Pid: 1, ExitCode: 0, Error: '', StartedAt: '' },
    Config: { Image: 'i', Tty: false, Healthcheck: { Test: ['CMD', 'check', 'it'] }, ...config },
    NetworkSettings: {},
  }
  const runs: (readonly string[])[] = []
  async function exec(command: readonly string[], onOutput: (text: string) => void) {
    runs.push(command)
    onOutput(`at second ${Math.floor(ageMs() / 1000)}`)
    await sleep(env, checkMs, signal)
    return ageMs() >= healthyAtMs ? 0 : 1
  }
  const reported: string[] = []
  const onFailure = (output: string) => reported.push(output)
  const check = { container, startInterval, exec, onFailure, mayBeReady: () => ageMs() >= listensAtMs }
  const ended = passesEarly(env, check, signal).then((hasPassed) => (hasPassed ? ageMs() : Infinity))
  await runFor(env, 600_000)
  return { runs, reported, passedAtMs: await ended }
}

test('a pass is noticed within about a tenth of the time that the start took', async () => {
  for (const healthyAtMs of [0, 1000, 45_000]) {
    const { passedAtMs } = await start({ healthyAtMs })
    assert.ok(passedAtMs >= healthyAtMs && passedAtMs <= 1.1 * healthyAtMs + 110, String(passedAtMs))
  }
})

test('a check that keeps failing is left to the engine after some dozen runs', async () => {
  const { runs, passedAtMs } = await start({ healthyAtMs: Infinity })
  assert.ok(runs.length < 70 && passedAtMs === Infinity, String(runs.length))
})

test('the check of a server runs only once it listens', async () => {
  const { runs, passedAtMs } = await start({ listensAtMs: 1000 })
  assert.deepEqual(runs, [['check', 'it']])
  assert.ok(passedAtMs >= 1000 && passedAtMs < 1050, String(passedAtMs))
})

test("the check's own timeout, start interval and shell apply", async () => {
  assert.equal((await start({ checkMs: 31_000 })).passedAtMs, Infinity)
  assert.equal((await start({ healthyAtMs: 6000, startInterval: 5 * second })).runs.length, 2)
  const { runs } = await start({}, { Shell: ['bash', '-c'], Healthcheck: { Test: ['CMD-SHELL', 'a b'] } })
  assert.deepEqual(runs, [['bash', '-c', 'a b']])
})

test('a short start interval does not delay the first check', async () => {
  assert.equal((await start({ startInterval: second / 4 })).passedAtMs, 0)
  assert.equal((await start({ startInterval: second })).passedAtMs, 1000)
})

test('a check never runs early if it kills its container, or if a proxy waits for the engine', async () => {
  for (const config of [
    { Healthcheck: { Test: ['CMD-SHELL', 'curl -f localhost || kill 1'] } },
    { Labels: { 'traefik.enable': 'true' } },
  ])
    assert.deepEqual(await start({}, config), { runs: [], reported: [], passedAtMs: Infinity })
})

test('the output of a failing check is reported after two seconds, and then ever more rarely', async () => {
  assert.deepEqual((await start({ healthyAtMs: 1000 })).reported, [])
  const { reported } = await start({ healthyAtMs: Infinity })
  assert.ok(reported[0] === 'at second 2' && reported.length < 10, reported.join())
})
