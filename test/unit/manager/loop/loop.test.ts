import assert from 'node:assert/strict'
import { test } from 'node:test'
import { silentLog } from '../../../../src/env/log.js'
import { LoopRunner, type Loop } from '../../../../src/manager/loop/loop.js'
import { aNode, aService, newObject } from '../../../lib/fakes/builders.js'
import { written } from '../../../lib/fakes/log-fields.js'
import { memoryStore } from '../../../lib/fakes/memory-log.js'
import { settle, SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

/** Sets up a loop that records the calls it receives. */
function setUp(
  onTick: (tick: number, signal: AbortSignal) => Promise<void> | void = () => undefined,
  hasWork: () => boolean = () => true,
) {
  const warnings: unknown[] = []
  const env = new SimulatedEnv(1, {
    log: { ...silentLog, warn: (fields: object) => void warnings.push(written(fields)) },
  })
  const { store } = memoryStore(env)
  const calls: string[] = []
  let wakeUp: () => void = () => undefined
  const runner = new LoopRunner(env, store, [
    ({ newQueue }): Loop => {
      const queue = newQueue()
      wakeUp = () => queue.add('key')
      let ticks = 0
      calls.push(`start ${store.view.services.size}`)
      return {
        name: 'noting loop',
        onChange({ id, after }) {
          calls.push(`commit ${after?.version}`)
          if (hasWork()) queue.add(id)
        },
        tick: async ({ signal }) => {
          queue.take()
          calls.push('tick')
          await onTick(++ticks, signal)
        },
        completeNode: (_tx, node) => ({ ...node, witness: true }),
      }
    },
  ])
  const create = (id: string) => store.update((tx) => void tx.create('services', newObject(aService({ id }))))
  return { env, store, calls, warnings, runner, create, wake: () => wakeUp() }
}

test('a loop ticks after its start, and once for all commits of a turn', async () => {
  const { env, calls, runner, create } = setUp()
  await create('a')
  runner.start()
  await env.advanceAsync(0)
  await Promise.all([create('b'), create('c')])
  await env.advanceAsync(0)
  assert.deepEqual(calls, ['start 1', 'tick', 'commit 2', 'commit 3', 'tick'])
})

test('a stream of commits does not delay the tick', async () => {
  const { env, calls, runner, create, wake } = setUp()
  runner.start()
  await env.advanceAsync(0)
  await create('a')
  const dueMs = env.nextDueMs()
  for (let more = 0; more < 5; more++) wake()
  assert.equal(env.nextDueMs(), dueMs)
  await env.advanceAsync(0)
  assert.deepEqual(calls, ['start 0', 'tick', 'commit 1', 'tick'])
})

test('under a stream of commits a loop ticks at once a few times, then every 50 ms, until it is quiet', async () => {
  const { env, calls, runner, create } = setUp()
  const ticks = () => calls.filter((call) => call === 'tick').length
  runner.start()
  await env.advanceAsync(0)
  const seen: number[] = []
  for (let ms = 0; ms < 200; ms += 10) {
    await create(`id-${ms}`)
    await env.advanceAsync(0)
    seen.push(ticks())
    await env.advanceAsync(10)
  }
  assert.deepEqual(seen, [2, 3, 4, 4, 4, 5, 5, 5, 5, 5, 6, 6, 6, 6, 6, 7, 7, 7, 7, 7])
  await env.advanceAsync(60_000)
  for (const id of ['x', 'y', 'z']) {
    const before = ticks()
    await create(id)
    await env.advanceAsync(0)
    assert.equal(ticks(), before + 1)
  }
})

test('a commit that gives a loop no work causes no tick', async () => {
  let hasWork = false
  const { env, calls, runner, create } = setUp(undefined, () => hasWork)
  runner.start()
  await env.advanceAsync(0)
  await create('a')
  await env.advanceAsync(1000)
  assert.deepEqual(calls, ['start 0', 'tick', 'commit 1'])
  hasWork = true
  await create('b')
  await env.advanceAsync(0)
  assert.deepEqual(calls.slice(-2), ['commit 2', 'tick'])
})

test('a tick never runs twice at once, and later work waits for its end', async () => {
  let finish: () => void = () => undefined
  const { env, calls, runner, create } = setUp((tick) =>
    tick === 1 ? new Promise((resolve) => (finish = resolve)) : undefined,
  )
  runner.start()
  await env.advanceAsync(0)
  await create('a')
  await env.advanceAsync(1000)
  assert.deepEqual(calls, ['start 0', 'tick', 'commit 1'])
  finish()
  await settle()
  await env.advanceAsync(0)
  assert.deepEqual(calls.at(-1), 'tick')
})

test('a failed tick is retried with a backoff that commits do not shorten', async () => {
  const { env, calls, runner, create } = setUp((tick) => {
    if (tick <= 2) throw new Error('not now')
  })
  const ticks = () => calls.filter((call) => call === 'tick').length
  runner.start()
  await env.advanceAsync(0)
  await create('a')
  await env.advanceAsync(99)
  assert.equal(ticks(), 1)
  await env.advanceAsync(1)
  assert.equal(ticks(), 2)
  await env.advanceAsync(199)
  assert.equal(ticks(), 2)
  await env.advanceAsync(1)
  assert.equal(ticks(), 3)
  await env.advanceAsync(60_000)
  assert.equal(ticks(), 3)
})

test('stop aborts the running tick and waits for it, and no tick follows', async () => {
  let finish: () => void = () => undefined
  let signal: AbortSignal | undefined
  const { env, calls, runner, create, wake } = setUp((_tick, given) => {
    signal = given
    return new Promise((resolve) => (finish = resolve))
  })
  runner.start()
  await env.advanceAsync(0)
  let stopped = false
  const stopping = runner.stop().then(() => (stopped = true))
  assert.equal(signal?.aborted, true)
  await settle()
  assert.equal(stopped, false)
  finish()
  await stopping
  await create('a')
  wake()
  await env.advanceAsync(60_000)
  assert.deepEqual(calls, ['start 0', 'tick'])
})

test('the state dump and the log show what a loop is doing, and how often it has failed', async () => {
  let fail: (error: Error) => void = () => undefined
  const { env, runner, warnings, wake } = setUp(() => new Promise((_, reject) => (fail = reject)))
  const state = (isRunning: boolean, readyKeys: number, failures: number) => [
    { loop: 'noting loop', isRunning, readyKeys, failures },
  ]
  runner.start()
  await env.advanceAsync(0)
  assert.deepEqual(runner.state, state(true, 0, 0))
  wake()
  fail(new Error('not now'))
  await settle()
  assert.deepEqual(runner.state, state(false, 1, 1))

  await env.advanceAsync(100)
  const stopped = runner.stop()
  fail(new Error('aborted'))
  await stopped
  assert.deepEqual(runner.state, state(false, 0, 1), 'an aborted tick is no failure')
  assert.deepEqual(warnings, [{ loop: 'noting loop', err: 'not now' }])
})

test('a loop can be stopped before its start, or before its first tick', async () => {
  await setUp().runner.stop()
  const { env, calls, runner } = setUp()
  runner.start()
  await runner.stop()
  await env.advanceAsync(60_000)
  assert.deepEqual(calls, ['start 0'])
})

test('a loop completes new objects until it stops', async () => {
  const { store, runner } = setUp()
  const create = (id: string) => store.update((tx) => tx.create('nodes', newObject(aNode({ id }))))
  runner.start()
  assert.equal((await create('a')).witness, true)
  await runner.stop()
  assert.equal((await create('b')).witness, undefined)
})
