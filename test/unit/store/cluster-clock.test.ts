import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ClusterClock } from '../../../src/store/cluster-clock.js'
import { aNetwork, aNode, aService, aTask } from '../../lib/fakes/builders.js'
import { SimulatedEnv, withWallClock } from '../../lib/fakes/simulated-env.js'

const hourMs = 3_600_000

/** Three members apply the same writes while their wall clocks jump. */
test('members agree on the cluster time, whatever their wall clocks show', () => {
  const env = new SimulatedEnv()
  const startMs = env.nowMs()
  const leader = new ClusterClock(env)
  const behind = new ClusterClock(withWallClock(env, { aheadMs: -hourMs }))
  const ahead = new ClusterClock(withWallClock(env, { aheadMs: hourMs }))
  env.advance(5000)
  const task = aTask({ id: 't', clusterMs: leader.nowMs() })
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

test('a member learns the time from each kind of timestamp', () => {
  const env = new SimulatedEnv(1, { startMs: 0 })
  const clock = new ClusterClock(env)
  const task = aTask({ id: 't' })
  clock.learn('tasks', { ...task, status: { ...task.status, applied: { atMs: 1000 } } })
  assert.equal(clock.nowMs(), 1000)
  clock.learn('tasks', {
    ...task,
    clusterMs: 500,
    requested: { moveTo: { nodeId: 'n', sinceMs: 2000 } },
  })
  assert.equal(clock.nowMs(), 2000)
  clock.learn('services', aService({ id: 's', rebalanceRequestedMs: 3000 }))
  clock.learn('networks', aNetwork({ id: 'n' }))
  assert.equal(clock.nowMs(), 3000)
})

test('a new clock starts at the wall clock, however long the process has run', () => {
  const env = new SimulatedEnv()
  env.advance(hourMs)
  assert.equal(new ClusterClock(env).nowMs(), env.nowMs())
})

test('the time that a member has run since its start does not count as downtime', () => {
  const env = new SimulatedEnv(1, { startMs: hourMs })
  const clock = new ClusterClock(env)
  clock.learn('tasks', aTask({ id: 't', clusterMs: 1000, updatedAtMs: 0 }))
  // This timestamp is not newer, so the wall clock of its writer does not count.
  clock.learn('tasks', aTask({ id: 'u', clusterMs: 1000, updatedAtMs: 500 }))
  env.advance(5000)
  clock.resume()
  assert.equal(clock.nowMs(), 1000 + hourMs + 5000)
})

test('an object without a timestamp does not set a new clock', () => {
  const env = new SimulatedEnv()
  const clock = new ClusterClock(env)
  clock.learn('nodes', aNode({ id: 'n' }))
  clock.learn('networks', aNetwork({ id: 'n' }))
  assert.equal(clock.nowMs(), env.nowMs())
})
