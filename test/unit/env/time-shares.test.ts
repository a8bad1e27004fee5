import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TimeShares } from '../../../src/env/time-shares.js'
import { runFor } from '../../lib/fakes/run-for.js'
import { settle, SimulatedEnv } from '../../lib/fakes/simulated-env.js'

function setUp() {
  const env = new SimulatedEnv(1)
  const shares = new TimeShares(env, { perSecond: 200, burst: 100 })
  const used = new Map<string, number>()
  /** Queues turns that take 10 ms each, after a tick. */
  const flood = (client: string, turns: number) => {
    for (let count = 0; count < turns; count++)
      shares.of(client).defer(() =>
        process.nextTick(() => {
          env.advance(10)
          used.set(client, (used.get(client) ?? 0) + 10)
        }),
      )
  }
  /** Returns how long the clients take to use `totalMs` together. */
  const timeFor = async (totalMs: number) => {
    while ([...used.values()].reduce((sum, ms) => sum + ms, 0) < totalMs) await runFor(env, 1)
    return env.monotonicMs()
  }
  return { env, shares, used, flood, timeFor }
}

test('a client gets its burst at once, and then its rate', async () => {
  const { flood, timeFor } = setUp()
  flood('a', 50)
  assert.ok((await timeFor(100)) < 150)
  const elapsedMs = await timeFor(500)
  assert.ok(elapsedMs > 1900 && elapsedMs < 2100, String(elapsedMs))
})

test('many clients divide the time of all evenly', async () => {
  const { used, flood, timeFor } = setUp()
  for (let client = 0; client < 10; client++) flood(String(client), 100)
  assert.ok((await timeFor(600)) > 2300)
  assert.ok(used.size === 10 && Math.max(...used.values()) - Math.min(...used.values()) <= 20)
})

test('a client that has used nothing goes first', async () => {
  const { shares } = setUp()
  const order: string[] = []
  shares.of('debtor').spend(60)
  shares.of('busy').spend(20)
  for (const client of ['debtor', 'busy', 'busy', 'idle']) shares.of(client).defer(() => order.push(client))
  for (let turn = 0; turn < 10; turn++) await settle()
  assert.deepEqual(order, ['idle', 'busy', 'busy', 'debtor'])
})

test('other work runs between two turns', async () => {
  const { env, shares } = setUp()
  const order: string[] = []
  shares.of('a').defer(() => env.defer(() => order.push('other')))
  shares.of('a').defer(() => order.push('second turn'))
  await runFor(env, 0)
  assert.deepEqual(order, ['other', 'second turn'])
})
