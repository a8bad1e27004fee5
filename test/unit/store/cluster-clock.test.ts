import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ClusterClock } from '../../../src/store/cluster-clock.js'
import { aNode, aTask } from '../../lib/builders.js'
import { SimulatedEnv, withWallClock } from '../../lib/simulated-env.js'

const hourMs = 3_600_000

/** Three members apply the same writes while their wall clocks jump. */
test('members agree on the cluster time, whatever their wall clocks show', () => {
  const env = new SimulatedEnv()
  const startMs = env.nowMs()
  const leader = new ClusterClock(env)
  const behind = new ClusterClock(withWallClock(env, { aheadMs: -hourMs }))
  const ahead = new ClusterClock(withWallClock(env, { aheadMs: hourMs }))
  env.advance(5000)
  const task = aTask({ id: 't', madeAtMs: leader.nowMs() })
  for (const clock of [behind, ahead]) clock.learn('tasks', task)
  env.stepClock(-hourMs)
  env.advance(5000)
  for (const clock of [leader, behind, ahead]) assert.equal(clock.nowMs() - startMs, 10_000)
  // Old timestamps, and objects without one, do not change the clock.
  behind.learn('nodes', aNode({ id: 'n', status: { state: 'down', message: '', addr: '', sinceMs: 5 } }))
  behind.learn('nodes', aNode({ id: 'n' }))
  behind.learn('nodes', undefined)
  assert.equal(behind.nowMs() - startMs, 10_000)
})

test('after a restart of all managers, the clock has advanced, unless the wall clock was set back', () => {
  const env = new SimulatedEnv()
  const lastMs = env.nowMs()
  const status = { state: 'down' as const, message: '', addr: '', sinceMs: 1_000_000 }
  const restartedAfter = (wallMs: number) => {
    const clock = new ClusterClock(withWallClock(env, { aheadMs: wallMs }))
    clock.learn('nodes', aNode({ id: 'n', status, updatedAtMs: lastMs }))
    clock.resume()
    return clock
  }
  assert.equal(restartedAfter(hourMs).nowMs(), 1_000_000 + hourMs)
  assert.equal(restartedAfter(-hourMs).nowMs(), 1_000_000)
  // The wall clock is trusted only once, so a later step has no effect.
  const clock = restartedAfter(0)
  env.stepClock(hourMs)
  clock.resume()
  assert.equal(clock.nowMs(), 1_000_000)
  const first = new ClusterClock(env)
  first.resume()
  assert.equal(first.nowMs(), env.nowMs())
})
