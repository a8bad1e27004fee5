import assert from 'node:assert/strict'
import { test } from 'node:test'
import { watchEngine } from '../../../../src/worker/agent/engine-watch.js'
import { FakeExecutor } from '../../../lib/fakes/fake-executor.js'
import { runFor } from '../../../lib/fakes/run-for.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { Fixture } from './fixture.js'

/** Returns a node whose engine can be made unavailable. */
function aNode() {
  const env = new SimulatedEnv(1)
  const executor = Object.assign(new FakeExecutor(env), {
    reason: '',
    ping(): Promise<void> {
      return this.reason === '' ? Promise.resolve() : Promise.reject(new Error(this.reason))
    },
  })
  return { executor, node: new Fixture({ executor }, env) }
}

test('a short outage of the engine changes nothing', async () => {
  const { executor, node } = aNode()
  const manager = await node.open()
  for (let round = 0; round < 3; round++) {
    executor.reason = 'no engine'
    await node.run(12_000)
    executor.reason = ''
    await node.run(6000)
  }
  assert.deepEqual(manager.of('leave'), [])
  assert.equal(node.managers.length, 1)
  await node.stop()
  assert.equal(node.env.nextDueMs(), undefined)
})

test('a node reports once that its engine is down, and recovers with it', async () => {
  const { executor, node } = aNode()
  const manager = await node.open()
  executor.reason = 'no engine'
  assert.equal(node.agent.canRunTasks, true)
  await node.run(60_000)
  assert.equal(node.agent.canRunTasks, false)
  assert.deepEqual(manager.of('leave'), [{ type: 'leave', reason: 'no engine' }])
  manager.link.cut()
  const second = await node.reconnect()
  second.open()
  await node.run(10)
  assert.deepEqual(
    second.of('leave'),
    [{ type: 'leave', reason: 'no engine' }],
    'another manager is told, too',
  )
  executor.reason = ''
  const third = await node.reconnect()
  third.open()
  await node.run(30_000)
  assert.deepEqual(third.of('leave'), [])
  assert.equal(node.agent.canRunTasks, true)
  await node.stop()
})

test('an engine that never responds counts as down', async () => {
  const { executor, node } = aNode()
  executor.ping = () => new Promise(() => undefined)
  const manager = await node.open()
  await node.run(60_000)
  assert.match(manager.of('leave')[0]?.reason ?? '', /does not answer/)
  await node.stop()
})

test('an unavailable engine is pinged more often, so that its recovery is noticed soon', async () => {
  const { executor, node } = aNode()
  let pings = 0
  const ping = executor.ping.bind(executor)
  executor.ping = () => {
    pings++
    return ping()
  }
  await node.open()
  await node.run(20_000)
  assert.equal(pings, 4)
  executor.reason = 'no engine'
  await node.run(15_000)
  assert.equal(pings, 15)
  executor.reason = ''
  await node.run(1000)
  await node.run(20_000)
  assert.equal(pings, 20)
  await node.stop()
})

/** Starts `watchEngine` and records its notifications. */
function aWatch(ping: () => Promise<void>) {
  const env = new SimulatedEnv(1)
  const heard: string[] = []
  const watch = new AbortController()
  const listener = { onDown: (reason: string) => heard.push(reason), onUp: () => heard.push('back') }
  void watchEngine(env, ping, listener, watch.signal)
  return { env, heard, watch }
}

test('an engine counts as down 15 s after the first ping that failed', async () => {
  const refused = aWatch(() => Promise.reject(new Error('no engine')))
  await runFor(refused.env, 19_999)
  assert.deepEqual(refused.heard, [])
  await runFor(refused.env, 1)
  assert.deepEqual(refused.heard, ['no engine'])
  const silent = aWatch(() => new Promise(() => undefined))
  // The pings start at 5 s and 16 s, and each times out after 10 s.
  await runFor(silent.env, 25_999)
  assert.deepEqual(silent.heard, [])
  await runFor(silent.env, 1)
  assert.deepEqual(silent.heard, ['the container engine does not answer within 10 s'])
})

test('a stopped watch reports nothing, whatever the engine responds', async () => {
  for (const isBack of [true, false]) {
    let respond: (() => void) | undefined
    const { env, heard, watch } = aWatch(() =>
      env.monotonicMs() < (isBack ? 21_000 : 20_000)
        ? Promise.reject(new Error('no engine'))
        : new Promise((resolve, reject) => (respond = isBack ? resolve : () => reject(new Error('gone')))),
    )
    await runFor(env, 21_000)
    const before = [...heard]
    assert.deepEqual(before, isBack ? ['no engine'] : [])
    watch.abort()
    assert.ok(respond !== undefined)
    respond()
    await runFor(env, 60_000)
    assert.deepEqual(heard, before)
    assert.equal(env.nextDueMs(), undefined)
  }
})
