import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { Throttle } from '../../../../src/worker/dataplane/watch/throttle.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

test('work that keeps requesting itself slows down to the rate limit, but does not stop', async () => {
  const env = new SimulatedEnv()
  let runs = 0
  const throttle = new Throttle(env, { delayMs: 0, burst: 10, perSecond: 0.2 }, async () => {
    runs++
    throttle.request()
  })
  throttle.request()
  const runsAfter = async (ms: number) => {
    for (let at = 0; at < ms; at += 50) {
      env.advance(50)
      await setImmediate()
    }
    return runs
  }
  assert.equal(await runsAfter(1000), 10)
  assert.equal(await runsAfter(60_000), 22)
  throttle.stop()
  assert.equal(await runsAfter(10_000), 22)
})

test('requests during the delay share a run, and those during a run cause one more, unless it is stopped', async () => {
  const env = new SimulatedEnv()
  const runs: (() => void)[] = []
  const throttle = new Throttle(
    env,
    { delayMs: 50, burst: 10, perSecond: 1 },
    () => new Promise((end) => runs.push(end)),
  )
  const runsAfter = async (ms: number, ...steps: ('request' | 'finish' | 'stop')[]) => {
    for (const step of steps) {
      if (step === 'finish') runs.at(-1)?.()
      else throttle[step]()
    }
    await env.advanceAsync(ms)
    return runs.length
  }
  assert.equal(await runsAfter(49, 'request', 'request'), 0)
  assert.equal(await runsAfter(1), 1)
  assert.equal(await runsAfter(1000, 'request', 'request'), 1)
  assert.equal(await runsAfter(1000, 'finish'), 2)
  assert.equal(await runsAfter(1000, 'finish'), 2)
  assert.equal(await runsAfter(1000, 'request'), 3)
  assert.equal(await runsAfter(1000, 'stop', 'finish'), 3)
  assert.equal(await runsAfter(1000, 'request'), 3)
})
