import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { getAwaySinceMs, type StopScope } from '../../../../src/model/nodes/node-absence.js'
import { CloseCode } from '../../../../src/wire/index.js'
import { Fixture } from './fixture.js'

/** Node n1 has a session. Its host responds to probes while `host.isUp`. */
async function start(t: TestContext, isUp: boolean) {
  const host = { isUp, probes: 0 }
  const probe = () => {
    host.probes++
    return Promise.resolve(host.isUp)
  }
  const cluster = await Fixture.start({ dispatcher: { getProbe: (id) => (id === 'n1' ? probe : undefined) } })
  t.after(() => cluster.dispatcher.stop())
  const agent = await cluster.open()
  const state = () => cluster.node()?.status.state
  const stop = async (scope: StopScope) => {
    agent.say({ type: 'stopping', scope })
    await cluster.run(10)
    agent.last('stopping-ack')
    agent.near.close(CloseCode.GoingAway, 'the agent stops')
  }
  const isDownAfter = async (ms: number) => {
    await cluster.run(ms - 1100)
    assert.equal(state(), 'disconnected')
    await cluster.run(1200)
    assert.equal(state(), 'down')
  }
  return { cluster, agent, host, state, stop, isDownAfter }
}

for (const isUp of [true, false]) {
  const host = isUp ? 'its host responds' : 'a firewall blocks probes'

  test(`a daemon that stops gracefully has two minutes if ${host}`, async (t) => {
    const { state, stop, isDownAfter } = await start(t, isUp)
    await stop('daemon')
    assert.equal(state(), 'disconnected')
    await isDownAfter(120_000)
  })

  test(`a new leader continues the two minutes if ${host}`, async (t) => {
    const { cluster, stop, isDownAfter } = await start(t, isUp)
    await stop('daemon')
    await cluster.run(50_000)
    await cluster.changeLeader('n1')
    await isDownAfter(70_000)
  })
}

test('after a long time without a leader, a stopped daemon has time to find the new one', async (t) => {
  const { cluster, stop, isDownAfter } = await start(t, false)
  await stop('daemon')
  await cluster.dispatcher.stop()
  await cluster.run(600_000)
  await cluster.changeLeader()
  await isDownAfter(20_000)
})

test('a daemon that closes its session counts as stopping, even without a notice', async (t) => {
  const { agent, isDownAfter } = await start(t, false)
  agent.near.close(CloseCode.GoingAway, 'the agent stops')
  await isDownAfter(120_000)
})

test('a crashed daemon has two minutes while its host responds', async (t) => {
  const { agent, isDownAfter } = await start(t, true)
  agent.link.cut()
  await isDownAfter(120_000)
})

test('a suspended daemon has two minutes while its host responds', async (t) => {
  const { isDownAfter } = await start(t, true)
  await isDownAfter(120_000)
})

test('a daemon that crashed while there was no leader has two minutes while its host responds', async (t) => {
  const { cluster, isDownAfter } = await start(t, true)
  await cluster.changeLeader()
  await isDownAfter(120_000)
})

test('a host that loses power is DOWN after three heartbeats, within which it gets two probes', async (t) => {
  const { host, isDownAfter } = await start(t, false)
  await isDownAfter(15_000)
  assert.equal(host.probes, 2)
})

test('a connection that breaks late does not start the three heartbeats again', async (t) => {
  const { cluster, agent, isDownAfter } = await start(t, false)
  await cluster.run(11_000)
  agent.link.cut()
  await isDownAfter(4000)
})

for (const hasNewLeader of [false, true])
  test(`a host that dies after a graceful stop is DOWN early${hasNewLeader ? ', also for a new leader' : ''}`, async (t) => {
    const { cluster, host, stop, isDownAfter } = await start(t, true)
    await stop('daemon')
    await cluster.run(30_000)
    host.isUp = false
    if (hasNewLeader) await cluster.changeLeader()
    await isDownAfter(hasNewLeader ? 20_000 : 15_000)
  })

test('a daemon that stops its containers has three heartbeats, although its host is up', async (t) => {
  const { cluster, stop, isDownAfter } = await start(t, true)
  await stop('engine')
  await isDownAfter(15_000)
  assert.equal(cluster.node()?.status.evidence, 'engine-stopped')
})

test('a host that shuts down is DOWN at once', async (t) => {
  const { cluster, state, stop } = await start(t, true)
  await stop('host')
  await cluster.run(10)
  assert.deepEqual([state(), cluster.node()?.status.message], ['down', 'the host has shut down'])
  assert.equal(cluster.node()?.status.evidence, 'engine-stopped')
})

test('a node without its engine stays DOWN when its daemon stops', async (t) => {
  const { cluster, agent, state, stop } = await start(t, true)
  agent.say({ type: 'leave', reason: 'no engine' })
  await stop('daemon')
  await cluster.run(5000)
  assert.equal(state(), 'down')
  // Its containers may have outlived the engine.
  assert.equal(cluster.node()?.status.evidence, undefined)
})

test('a daemon that returns is READY, and its host is no longer probed', async (t) => {
  const { cluster, host, state, stop } = await start(t, true)
  await stop('daemon')
  await cluster.run(115_000)
  await cluster.open()
  const { probes } = host
  await cluster.run(10_000)
  assert.deepEqual([state(), cluster.node()?.status.evidence, host.probes], ['ready', undefined, probes])
})

test('a node that goes down has been away since it disconnected', async (t) => {
  const { cluster, stop, isDownAfter } = await start(t, true)
  await stop('daemon')
  const sinceMs = getAwaySinceMs(cluster.node()) ?? assert.fail()
  await isDownAfter(120_000)
  assert.equal(getAwaySinceMs(cluster.node()), sinceMs)
})
