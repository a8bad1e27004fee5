import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogBroker } from '../../../../src/manager/dispatcher/logs/log-broker.js'
import { LogSubscription } from '../../../../src/manager/dispatcher/logs/log-subscription.js'
import type { LogOptions, LogSelector, LogStarts } from '../../../../src/model/logs/logs.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { emptyTables } from '../../../../src/store/schema.js'
import { encodeLogFrame, logMessageBytes, type ManagerMessage } from '../../../../src/wire/index.js'
import { aTask, newObject } from '../../../lib/fakes/builders.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { Fixture, type FakeAgent } from './fixture.js'

const once: LogOptions = { follow: false, stdout: true, stderr: true }
const follow: LogOptions = { ...once, follow: true }
const web: LogSelector = { serviceIds: ['web'], taskIds: [] }

/** Reads logs in the background, and records the messages and how the stream ended. */
function read(cluster: Fixture, selector: LogSelector, options: LogOptions, starts: LogStarts = new Map()) {
  const abort = new AbortController()
  const request = { selector, options, starts }
  const reader = {
    lines: [] as string[],
    ended: false,
    error: '',
    stop: () => abort.abort(),
  }
  const run = async () => {
    for await (const { messages, absent = [] } of cluster.dispatcher.logs(request, abort.signal)) {
      reader.lines.push(
        ...messages.map(({ source, data }) => `${source.nodeId} ${source.taskId} ${data.toString()}`),
        ...absent.map(({ nodeId, taskId }) => `${nodeId} ${taskId} is away`),
      )
    }
  }
  run()
    .catch((error: Error) => {
      reader.error = error.message
    })
    .finally(() => {
      reader.ended = true
    })
  return reader
}

async function runningTask(cluster: Fixture, id: string, nodeId: string): Promise<void> {
  const status = { state: TaskState.Running, timestampMs: 0, message: '' }
  const task = aTask({ id, nodeId, serviceId: 'web', status })
  await cluster.store.update((tx) => void tx.create('tasks', newObject(task)))
}

function sendLines(agent: FakeAgent, taskId: string, lines: readonly (readonly [number, string])[]): void {
  const { subscriptionId } = agent.last('log-subscribe')
  const source = { nodeId: agent.nodeId, serviceId: 'web', taskId, stream: 'stdout' as const, attrs: {} }
  const messages = lines.map(([atNs, text]) => ({
    source,
    timestampNs: BigInt(atNs),
    data: Buffer.from(text),
  }))
  agent.near.send(encodeLogFrame({ subscriptionId, messages }))
}

function end(agent: FakeAgent, errors: string[] = []): void {
  agent.say({ type: 'log-end', subscriptionId: agent.last('log-subscribe').subscriptionId, errors })
}

async function twoNodes() {
  const cluster = await Fixture.start()
  const one = await cluster.open('n1')
  const two = await cluster.open('n2')
  await runningTask(cluster, 'a', 'n1')
  await runningTask(cluster, 'b', 'n2')
  return { cluster, one, two }
}

test('logs of all nodes are ordered by time, and end when the last node is done', async () => {
  const { cluster, one, two } = await twoNodes()
  const reader = read(
    cluster,
    web,
    once,
    new Map([
      ['a', { tail: 7 }],
      ['b', { tail: 7 }],
    ]),
  )
  await cluster.run(10)
  assert.deepEqual(one.last('log-subscribe').starts, [{ taskId: 'a', tail: 7 }], 'of its own tasks only')
  sendLines(one, 'a', [
    [1, 'a1'],
    [5, 'a5'],
  ])
  await cluster.run(10)
  assert.deepEqual(reader.lines, [], 'the other node may have something older')
  sendLines(two, 'b', [
    [2, 'b2'],
    [9, 'b9'],
  ])
  end(two)
  await cluster.run(10)
  end(one)
  await cluster.run(10)
  assert.deepEqual(reader.lines, ['n1 a a1', 'n2 b b2', 'n1 a a5', 'n2 b b9'])
  assert.ok(reader.ended)
  assert.equal(reader.error, '')
  await cluster.dispatcher.stop()
})

test('missing logs are reported at the end', async () => {
  const { cluster, one, two } = await twoNodes()
  await runningTask(cluster, 'c', 'n9')
  await cluster.store.update((tx) => void tx.create('tasks', newObject(aTask({ id: 'p', serviceId: 'web' }))))
  const reader = read(cluster, { serviceIds: ['web'], taskIds: ['p'] }, once)
  await cluster.run(10)
  sendLines(one, 'a', [[1, 'a1']])
  end(one, ['task a: the log driver does not support reading'])
  await cluster.run(10)
  assert.ok(!reader.ended)
  two.link.cut()
  await cluster.run(10_000)
  assert.deepEqual(reader.lines, ['n1 a a1'])
  assert.equal(
    reader.error,
    'rpc error: code = Unknown desc = warning: incomplete log stream. some logs could not be retrieved for the ' +
      'following reasons: task p has not been scheduled, node n9 is not available, ' +
      'task a: the log driver does not support reading, node n2 disconnected unexpectedly',
  )
  await cluster.dispatcher.stop()
})

test('tasks of a service that never ran are not reported as missing', async () => {
  const cluster = await Fixture.start()
  await cluster.addTask('starting')
  await cluster.store.update((tx) => void tx.create('tasks', newObject(aTask({ id: 'p', serviceId: 'web' }))))
  const reader = read(cluster, web, once)
  await cluster.run(10)
  assert.deepEqual([reader.ended, reader.error], [true, ''])
  await cluster.dispatcher.stop()
})

test('a follower gets new lines, also of nodes that join, until it leaves', async () => {
  const cluster = await Fixture.start()
  const one = await cluster.open('n1')
  const two = await cluster.open('n2')
  await runningTask(cluster, 'a', 'n1')
  const reader = read(cluster, web, follow)
  await cluster.run(10)
  assert.equal(two.of('log-subscribe').length, 0)
  sendLines(one, 'a', [[5, 'a5']])
  await cluster.run(10)
  await cluster.addTask('b', 'n2')
  await cluster.run(10)
  sendLines(two, 'b', [[2, 'b2']])
  await cluster.run(10)
  assert.deepEqual(reader.lines, ['n1 a a5', 'n2 b b2'])
  reader.stop()
  await cluster.run(10)
  assert.deepEqual([reader.ended, reader.error], [true, ''])
  assert.equal(one.of('log-unsubscribe').length, 1)
  assert.equal(two.of('log-unsubscribe').length, 1)
  await cluster.dispatcher.stop()
})

test('later tasks are requested only with follow, and only if they match the selector', async () => {
  const cluster = await Fixture.start()
  await cluster.open('n1')
  const two = await cluster.open('n2')
  await runningTask(cluster, 'a', 'n1')
  const reader = read(cluster, web, once)
  await cluster.run(10)
  await runningTask(cluster, 'b', 'n2')
  await cluster.run(10)
  assert.equal(two.of('log-subscribe').length, 0)
  reader.stop()
  const follower = read(cluster, { serviceIds: ['other'], taskIds: [] }, follow)
  await cluster.run(10)
  await runningTask(cluster, 'c', 'n2')
  await cluster.run(10)
  assert.equal(two.of('log-subscribe').length, 0)
  follower.stop()
  await cluster.dispatcher.stop()
})

test('a follower resumes at its position when a node reconnects', async () => {
  const cluster = await Fixture.start()
  const first = await cluster.open('n1')
  await runningTask(cluster, 'a', 'n1')
  const reader = read(cluster, web, follow)
  await cluster.run(10)
  sendLines(first, 'a', [
    [1_000_000_000, 'one'],
    [2_000_000_000, 'two'],
  ])
  await cluster.run(10)
  first.link.cut()
  await cluster.run(100)
  const second = await cluster.open('n1')
  assert.deepEqual(second.last('log-subscribe').starts, [{ taskId: 'a', sinceNs: '0', skip: 2 }])
  assert.equal(second.messages[0]?.type, 'session', 'nothing comes before the session is open')
  sendLines(second, 'a', [[3_000_000_000, 'three']])
  await cluster.run(10)
  assert.deepEqual(reader.lines, ['n1 a one', 'n1 a two', 'n1 a three'])
  reader.stop()
  await cluster.dispatcher.stop()
})

test('messages that a node sent before it was asked again are ignored', async () => {
  const cluster = await Fixture.start()
  const first = await cluster.open('n1')
  await runningTask(cluster, 'a', 'n1')
  const reader = read(cluster, web, once)
  await cluster.run(10)
  const { subscriptionId } = first.last('log-subscribe')
  first.link.cut()
  await cluster.run(100)
  const second = await cluster.open('n1')
  second.say({ type: 'log-end', subscriptionId, errors: [] })
  await cluster.run(10)
  assert.equal(reader.ended, false)
  sendLines(second, 'a', [[1, 'one']])
  end(second)
  await cluster.run(10)
  assert.deepEqual([reader.lines, reader.ended, reader.error], [['n1 a one'], true, ''])
  await cluster.dispatcher.stop()
})

test('a node gets credit only for what was read', async () => {
  const { cluster, one, two } = await twoNodes()
  const reader = read(cluster, web, once)
  await cluster.run(10)
  const { windowBytes } = one.last('log-subscribe')
  const half = 'x'.repeat(windowBytes / 2 - logMessageBytes({ data: Buffer.alloc(0) }))
  sendLines(one, 'a', [[5, half]])
  await cluster.run(10)
  assert.equal(one.of('log-credit').length, 0, 'nobody took it yet')
  sendLines(two, 'b', [[9, 'b']])
  await cluster.run(10)
  assert.equal(reader.lines.length, 1)
  assert.equal(one.last('log-credit').bytes, windowBytes / 2)
  reader.stop()
  await cluster.dispatcher.stop()
})

test('the more nodes there are, the less each may send ahead of the reader', async () => {
  const { cluster, one } = await twoNodes()
  const windowBytes = async () => {
    const reader = read(cluster, web, once)
    await cluster.run(10)
    reader.stop()
    return one.last('log-subscribe').windowBytes
  }
  assert.equal(await windowBytes(), 1024 * 1024)
  for (let node = 0; node < 998; node++) await runningTask(cluster, `t${node}`, `away${node}`)
  assert.equal(await windowBytes(), Math.floor((32 * 1024 * 1024) / 1000))
  await cluster.dispatcher.stop()
})

test("a node cannot send logs for another node's tasks", async () => {
  const { cluster, one, two } = await twoNodes()
  const reader = read(cluster, web, once)
  await cluster.run(10)
  sendLines(one, 'b', [[1, 'forged']])
  sendLines(one, 'nobody', [[1, 'forged']])
  end(one)
  end(two)
  await cluster.run(10)
  assert.deepEqual([reader.lines, reader.error], [[], ''])
  await cluster.dispatcher.stop()
})

test('discarded lines earn credit, so that they do not block other lines', async () => {
  const { cluster, one } = await twoNodes()
  const reader = read(cluster, web, once)
  await cluster.run(10)
  const forged = 'x'.repeat(one.last('log-subscribe').windowBytes / 2)
  sendLines(one, 'b', [[1, forged]])
  await cluster.run(10)
  assert.equal(one.last('log-credit').bytes, logMessageBytes({ data: Buffer.from(forged) }))
  reader.stop()
  await cluster.dispatcher.stop()
})

test('a follower is notified of an unavailable node, and keeps waiting', async () => {
  const { cluster, one } = await twoNodes()
  const reader = read(cluster, web, follow)
  await cluster.run(10)
  one.link.cut()
  await cluster.run(4900)
  assert.deepEqual(reader.lines, [])
  await cluster.run(200)
  assert.deepEqual(reader.lines, ['n1 a is away'])
  assert.equal(reader.ended, false)
  const late = read(cluster, web, follow)
  await cluster.run(10)
  assert.deepEqual(late.lines, ['n1 a is away'], 'at once where the node is known to be away')
  reader.stop()
  late.stop()
  await cluster.dispatcher.stop()
})

test('a node that far exceeds its window is unsubscribed', async () => {
  const sent: string[] = []
  const request = { selector: web, options: once, starts: new Map() }
  const session = () => ({ send: ({ type }: ManagerMessage) => void sent.push(type) })
  // With so many nodes, each has the smallest window: 16 KiB.
  const subscription = new LogSubscription(new SimulatedEnv(), emptyTables(), session, request, 100_000)
  subscription.addNode('n1')
  const source = { nodeId: 'n1', serviceId: 'web', taskId: 'a', stream: 'stdout' as const, attrs: {} }
  const data = Buffer.alloc(500 * 1024)
  const send = () => subscription.take('n1', { messages: [{ source, timestampNs: 1n, data }] })
  send()
  send()
  assert.deepEqual(sent, ['log-subscribe'])
  send()
  assert.deepEqual(sent, ['log-subscribe', 'log-unsubscribe'])
  const readAll = async () => {
    for await (const batch of subscription.read()) assert.ok(batch.messages.length > 0)
  }
  await assert.rejects(readAll(), /node n1 sent more than it was asked for/)
})

test('a stream ends with an error when the leader changes; an empty selector is refused', async () => {
  const { cluster } = await twoNodes()
  const reader = read(cluster, web, follow)
  await cluster.run(10)
  await cluster.dispatcher.stop()
  await cluster.run(10)
  assert.match(reader.error, /lost its leadership/)
  const none = read(cluster, { serviceIds: [], taskIds: [] }, once)
  const late = read(cluster, web, once)
  await cluster.run(10)
  assert.match(none.error, /log selector must not be empty/)
  assert.match(late.error, /does not lead/)
})

test('lines that come after their reader has gone are dropped', async () => {
  const { cluster } = await twoNodes()
  const broker = new LogBroker(cluster.env, cluster.store.view, () => undefined)
  assert.doesNotThrow(() => broker.onFrame('n1', { subscriptionId: 'gone.1', messages: [] }))
  await cluster.dispatcher.stop()
})

for (const method of ['take', 'addNode'] as const) {
  test(`an internal error in ${method} ends only one reader's stream`, async (t) => {
    const { cluster, one } = await twoNodes()
    const readers = [read(cluster, web, follow), read(cluster, web, follow)]
    await cluster.run(10)
    t.mock.method(LogSubscription.prototype, method, () => assert.fail('a bug'), { times: 1 })
    sendLines(one, 'a', [[1, 'line']])
    await runningTask(cluster, 'c', 'n1')
    await cluster.run(10)
    assert.deepEqual(readers.map(({ error }) => error).sort(), ['', 'a bug'])
    assert.equal(one.near.closed, undefined)
    await cluster.dispatcher.stop()
  })
}
