import assert from 'node:assert/strict'
import { test } from 'node:test'
import { once } from 'node:events'
import { sessionCost, witnessCost } from '../../../../src/node/cluster-port/costs.js'
import { FairShares } from '../../../../src/node/cluster-port/fair-share.js'
import { asksForLogs, encodeLogFrame, encodeMessage } from '../../../../src/wire/index.js'
import { eventually } from '../../../lib/eventually.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { webSocketPair } from '../../../lib/fakes/web-socket-pair.js'

test('a node that floods its manager is throttled, and loses no messages', async (t) => {
  const env = new SimulatedEnv()
  const { near, far } = await webSocketPair(t)
  new FairShares(env).of('n1', '/session').limit(far, () => 12)
  let heard = 0
  far.on('message', () => heard++)
  const count = 100
  for (let sent = 0; sent < count; sent++) near.send('x'.repeat(100_000))
  await eventually('the node to be paused', () => far.isPaused)
  assert.ok(heard > 30 && heard < count, `${heard} of ${count} messages were read at once`)
  await eventually('all of it to be read a while later', () => {
    env.advance(2000)
    return heard === count
  })
})

test('all connections of a node use one share, which a new connection does not refill', async (t) => {
  const env = new SimulatedEnv()
  const shares = new FairShares(env)
  const open = async (nodeId: string) => {
    const pair = await webSocketPair(t)
    shares.of(nodeId, '/session').limit(pair.far, () => 10_500)
    return pair
  }
  const [loud, quiet, other] = [await open('n1'), await open('n1'), await open('n2')]
  loud.near.send('x')
  await eventually('both connections to be paused', () => loud.far.isPaused && quiet.far.isPaused)
  assert.equal(other.far.isPaused, false)
  env.advance(199_000)
  const later = await open('n1')
  assert.equal(later.far.isPaused, true)
  env.advance(1000)
  assert.deepEqual(
    [loud, quiet, later].map(({ far }) => far.isPaused),
    [false, false, false],
  )
})

const costOf = (text: string) => sessionCost(Buffer.from(text), false, false)

test('the cost of a message depends on its structure, not only on its length', () => {
  assert.ok(costOf(`[${'{},'.repeat(10_000)}0]`) > 10 * costOf(`"${'x'.repeat(30_000)}"`))
  const ack = encodeMessage({ type: 'network-ack', revision: 7 })
  assert.ok(10 * costOf(ack) < costOf('{"type":"resync"}'))
  assert.ok(costOf(ack.replace('}', ',"type":"resync"}')) > costOf('{"type":"resync"}'))
})

test('log data is cheap only if a manager has asked for it', () => {
  const source = { nodeId: 'n', serviceId: 's', taskId: 't', stream: 'stdout', attrs: {} } as const
  const messages = [{ source, timestampNs: 0n, data: Buffer.alloc(32 * 1024) }]
  const frame = encodeLogFrame({ subscriptionId: 's', messages })
  assert.ok(sessionCost(frame, true, false) > 30 * sessionCost(frame, true, true))
  assert.ok(asksForLogs(encodeMessage({ subscriptionId: 's', bytes: 1, type: 'log-credit' })))
  assert.ok(!asksForLogs(encodeMessage({ type: 'log-unsubscribe', subscriptionId: 's' })))
})

test('a megabyte costs 50 ms, and a small message a fixed amount', () => {
  const megabyte = Buffer.alloc(2 ** 20)
  const cases = [
    [costOf(''), 0.5],
    [costOf('1'.repeat(2 ** 20)), 50.5],
    [costOf('{"type":"network-ack","revision":123}'), 0.04],
    [sessionCost(megabyte, true, false), 50.02],
    [sessionCost(megabyte, true, true), 0.52],
    [witnessCost(Buffer.alloc(1000)), 0.51],
  ] as const
  for (const [cost, expected] of cases)
    assert.ok(Math.abs(cost - expected) < 0.005, `${cost} is not ${expected}`)
  const ack = encodeMessage({ type: 'network-ack', revision: 7 })
  for (const text of [`1${ack}`, `${ack}1`]) assert.ok(costOf(text) > 0.5, text)
})

test('once a minute, the shares that are full and have no connection are forgotten', async (t) => {
  const env = new SimulatedEnv()
  env.advance(100_000)
  const shares = new FairShares(env)
  const all = () => ['idle', 'spent', 'connected'].map((nodeId) => shares.of(nodeId, '/session'))
  const before = all()
  before[1]?.spend(100_000)
  before[2]?.limit((await webSocketPair(t)).far, () => 0)
  const kept = () => all().map((share, index) => share === before[index])
  env.advance(59_999)
  assert.deepEqual(kept(), [true, true, true])
  env.advance(1)
  assert.deepEqual(kept(), [false, true, true])
})

test('connections stay paused while their share is overdrawn, and the last one cancels the timer', async (t) => {
  const env = new SimulatedEnv()
  const share = new FairShares(env).of('n1', '/session')
  const [{ far: first }, { far: second }] = [await webSocketPair(t), await webSocketPair(t)]
  share.spend(550)
  for (const socket of [first, second]) share.limit(socket, () => 0)
  share.spend(50)
  env.advance(1000)
  assert.deepEqual([first.isPaused, second.isPaused], [true, true])
  for (const [socket, dueMs] of [
    [first, 2000],
    [second, undefined],
  ] as const) {
    socket.terminate()
    await once(socket, 'close')
    assert.equal(env.nextDueMs(), dueMs)
  }
})
