import assert from 'node:assert/strict'
import { getEventListeners } from 'node:events'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { Condition } from '../../../src/env/condition.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'

test('a wait ends only when its condition holds, even if it holds just for a moment', async () => {
  const condition = new Condition()
  const { signal } = new AbortController()
  let count = 0
  const reached: number[] = []
  for (const goal of [0, 2, 9])
    void condition.until(() => count === goal, signal).then(() => reached.push(goal))
  for (count = 1; count < 4; count++) condition.notify()
  await nextTurn()
  assert.deepEqual(reached, [0, 2])
  assert.equal(getEventListeners(signal, 'abort').length, 1)
})

test('a wait for the next change also ends at its timeout, or when its signal aborts', async () => {
  const env = new SimulatedEnv()
  const condition = new Condition()
  const abort = new AbortController()
  const ended: string[] = []
  const wait = (name: string, timeoutMs: number, signal = new AbortController().signal) =>
    void condition.next(env, timeoutMs, signal).then(() => ended.push(name))
  wait('change', 1000)
  wait('abort', 1000, abort.signal)
  wait('timeout', 10)
  env.advance(10)
  abort.abort()
  await nextTurn()
  assert.deepEqual(ended, ['timeout', 'abort'])
  condition.notify()
  await nextTurn()
  assert.equal(ended.at(-1), 'change')
})
