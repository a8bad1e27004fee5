import assert from 'node:assert/strict'
import { test } from 'node:test'
import { WorkQueue } from '../../../src/env/work-queue.js'
import { settle, SimulatedEnv } from '../../lib/fakes/simulated-env.js'

function setUp() {
  const env = new SimulatedEnv()
  const queue = new WorkQueue(env, () => undefined, { firstMs: 10, maxMs: 25 })
  const takenAfter = (ms: number) => {
    env.advance(ms)
    return queue.take()
  }
  /** Starts a run that ends when the test says so. */
  const run = (key: string) => {
    const handle = { signal: AbortSignal.abort(), end: (_error?: Error): void => undefined }
    queue.run(key, (signal) => {
      handle.signal = signal
      return new Promise((resolve, reject) => (handle.end = (error) => (error ? reject(error) : resolve())))
    })
    return handle
  }
  return { env, queue, takenAfter, run }
}

test('a key is ready once, and the oldest keys are taken first', () => {
  const { queue } = setUp()
  for (const key of ['b', 'a', 'b', 'c']) queue.add(key)
  assert.deepEqual([queue.take(2), queue.take(), queue.take()], [['b', 'a'], ['c'], []])
})

test('the earliest timer of a key wins', () => {
  const { env, queue, takenAfter } = setUp()
  for (const delayMs of [30, 20, 40, Infinity]) queue.addAfter('a', delayMs)
  queue.addAfter('never', Infinity)
  assert.deepEqual([takenAfter(19), takenAfter(1)], [[], ['a']])
  assert.equal(env.nextDueMs(), undefined)
})

test('the backoff of a key doubles up to its limit, and old failures stop counting', () => {
  const { env, queue, takenAfter } = setUp()
  for (const delayMs of [10, 20, 25]) {
    queue.retry('a')
    assert.deepEqual([takenAfter(delayMs - 1), takenAfter(1)], [[], ['a']])
  }
  assert.equal(queue.failures('a'), 3)
  env.advance(250)
  queue.retry('b')
  assert.deepEqual([queue.failures('a'), queue.failures('b')], [0, 1])
})

test('a key that is added while it runs becomes ready when the run ends', async () => {
  const { queue, run } = setUp()
  const running = run('a')
  queue.add('a')
  assert.equal(queue.size, 0)
  running.end()
  await settle()
  assert.deepEqual(queue.take(), ['a'])
})

test('a failed run is retried, and a successful one resets the backoff', async () => {
  const { queue, takenAfter, run } = setUp()
  run('a').end(new Error('not now'))
  await settle()
  assert.deepEqual([takenAfter(9), takenAfter(1), queue.failures('a')], [[], ['a'], 1])
  run('a').end()
  await settle()
  assert.deepEqual([takenAfter(1000), queue.failures('a')], [[], 0])
})

test('a forgotten run aborts, and its end does not affect the next run of the key', async () => {
  const { queue, run } = setUp()
  const first = run('a')
  queue.forget('a')
  assert.ok(first.signal.aborted)
  run('a')
  first.end(new Error('aborted'))
  await settle()
  assert.deepEqual([queue.isRunning('a'), queue.isWaiting('a')], [true, false])
})

test('a stopped queue has no keys, timers or runs, and accepts none', () => {
  const { env, queue, run } = setUp()
  const running = run('a')
  queue.add('b')
  queue.addAfter('c', 5)
  queue.stop()
  queue.add('d')
  queue.retry('e')
  assert.deepEqual([running.signal.aborted, queue.size, env.nextDueMs()], [true, 0, undefined])
})
