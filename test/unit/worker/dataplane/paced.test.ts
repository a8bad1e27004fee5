import assert from 'node:assert/strict'
import { test } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { Paced } from '../../../../src/worker/dataplane/watch/paced.js'
import { SimulatedEnv } from '../../../lib/simulated-env.js'

test('work that keeps requesting itself slows down to the rate limit, but does not stop', async () => {
  const env = new SimulatedEnv()
  let runs = 0
  const paced = new Paced(env, { delayMs: 0, burst: 10, perSecond: 0.2 }, async () => {
    runs++
    paced.request()
  })
  paced.request()
  const runsAfter = async (ms: number) => {
    for (let at = 0; at < ms; at += 50) {
      env.advance(50)
      await setImmediate()
    }
    return runs
  }
  assert.equal(await runsAfter(1000), 10)
  assert.equal(await runsAfter(60_000), 22)
  paced.stop()
  assert.equal(await runsAfter(10_000), 22)
})
