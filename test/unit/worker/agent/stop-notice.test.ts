import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assignment, Fixture } from './fixture.js'

test('a stopping agent notifies each leader until one acknowledges', async () => {
  const node = new Fixture()
  const first = await node.open([assignment('t1')])
  first.acknowledges = false
  const stopped = node.agent.stop('host')
  await node.run(100)
  first.link.cut()
  const second = await node.reconnect()
  second.acknowledges = false
  second.open()
  await node.run(100)
  for (const manager of [first, second])
    assert.deepEqual(manager.of('stopping'), [{ type: 'stopping', scope: 'host' }])
  const isClosed = () => second.near.closed !== undefined
  assert.equal(isClosed(), false)
  second.say({ type: 'stopping-ack' })
  await node.run(100)
  assert.equal(isClosed(), true)
  await stopped
})

test('an agent stops after 2 s if no leader acknowledges it', async () => {
  const node = new Fixture()
  const manager = await node.open([assignment('t1')])
  manager.acknowledges = false
  const stopped = node.agent.stop('daemon')
  await node.run(2100)
  assert.notEqual(manager.near.closed, undefined)
  await stopped
})

test('a stopping agent gives up its tasks only if their containers have ended', async () => {
  for (const [mayRunTasks, scope, leaves] of [
    [() => Promise.resolve(true), 'daemon', 0],
    [() => new Promise(() => undefined), 'daemon', 0],
    [() => Promise.resolve(false), 'engine', 0],
    [() => Promise.reject(new Error('the engine is down')), 'engine', 1],
  ] as const) {
    const node = new Fixture()
    const manager = await node.open([assignment('t1')])
    Object.assign(node.engine, { mayRunTasks })
    await Promise.all([node.agent.stop('daemon'), node.run(8000)])
    assert.deepEqual(manager.of('stopping'), [{ type: 'stopping', scope }])
    assert.equal(manager.of('leave').length, leaves)
  }
})
