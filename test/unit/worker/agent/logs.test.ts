import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LogOptions, LogStarts } from '../../../../src/model/logs/logs.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import {
  decodeLogFrame,
  encodeLogStarts,
  logMessageBytes,
  maxLogMessageBytes,
} from '../../../../src/wire/index.js'
import { FakeLog } from '../../../lib/fakes/fake-log.js'
import { assignment, Fixture, type FakeManager } from './fixture.js'

const windowBytes = 256 * 1024
const once: LogOptions = { follow: false, stdout: true, stderr: true }

function subscribe(
  manager: FakeManager,
  taskIds: string[],
  options: LogOptions,
  starts: LogStarts = new Map(),
): void {
  manager.say({
    type: 'log-subscribe',
    subscriptionId: 's',
    serviceIds: ['web'],
    taskIds,
    options: { ...options },
    starts: encodeLogStarts(starts),
    windowBytes,
  })
}

function lines(manager: FakeManager): string[] {
  return manager.frames.flatMap((frame) =>
    decodeLogFrame(frame).messages.map(
      ({ source, data }) => `${source.taskId} ${data.toString().slice(0, 10)}`,
    ),
  )
}

const image = (name: string, serviceId: string) => ({ spec: { ContainerSpec: { Image: name } }, serviceId })

test('the logs of all matching tasks arrive in chronological order, followed by the end', async () => {
  const node = new Fixture()
  node.engine.behaviours.set('one', { log: [1, 4, 6].map((atMs) => ({ atMs, text: `one ${atMs}` })) })
  node.engine.behaviours.set('two', { log: [2, 3, 9].map((atMs) => ({ atMs, text: `two ${atMs}` })) })
  const manager = await node.open([
    assignment('a', image('one', 'web')),
    assignment('b', image('two', 'web')),
    assignment('c', image('one', 'other')),
  ])
  subscribe(manager, [], once)
  await node.run(10)
  assert.deepEqual(lines(manager), ['a one 1', 'b two 2', 'b two 3', 'a one 4', 'a one 6', 'b two 9'])
  assert.deepEqual(manager.of('log-end'), [{ type: 'log-end', subscriptionId: 's', errors: [] }])
  await node.stop()
})

test('a tail has no more messages than requested, however fast the container writes', async () => {
  const node = new Fixture()
  const log = new FakeLog()
  let atNs = 0n
  const write = () =>
    log.append({ stream: 'stdout', timestampNs: ++atNs, attrs: {}, data: Buffer.from(`${atNs}`) })
  for (let line = 0; line < 1000; line++) write()
  const readLog = log.read.bind(log)
  log.read = async function* (...desired) {
    yield* readLog(...desired)
    for (let line = 0; line < 1000; line++) write()
  }
  node.engine.logs.set('a', log)
  const manager = await node.open([assignment('a')])
  subscribe(manager, ['a'], once, new Map([['a', { tail: 2 }]]))
  await node.run(10)
  assert.deepEqual(lines(manager), ['a 999', 'a 1000'])
  assert.equal(manager.of('log-end').length, 1)
  await node.stop()
})

test('a frame names the task once for each stream', async () => {
  const node = new Fixture()
  const log = new FakeLog()
  const attrs = {}
  for (const timestampNs of [1n, 2n, 3n])
    log.append({ stream: 'stdout', timestampNs, attrs, data: Buffer.from('x') })
  node.engine.logs.set('a', log)
  const manager = await node.open([assignment('a')])
  subscribe(manager, ['a'], once)
  await node.run(10)
  const [frame = Buffer.alloc(0)] = manager.frames
  const { messages } = decodeLogFrame(frame)
  assert.deepEqual([messages.length, new Set(messages.map(({ source }) => source)).size], [3, 1])
  await node.stop()
})

test('an unreadable log is reported as an error at the end, and the other logs are still sent', async () => {
  const node = new Fixture()
  node.engine.behaviours.set('one', { log: [{ atMs: 1, text: 'fine' }] })
  const log = new FakeLog()
  log.read = () => {
    throw new Error('the log driver does not support reading')
  }
  node.engine.logs.set('b', log)
  const manager = await node.open([assignment('a', image('one', 'web')), assignment('b')])
  subscribe(manager, ['b'], once)
  await node.run(10)
  assert.deepEqual(lines(manager), ['a fine'])
  const errors = ['task b: the log driver does not support reading']
  assert.deepEqual(manager.of('log-end'), [{ type: 'log-end', subscriptionId: 's', errors }])
  await node.stop()
})

test('a task that never had a container has no log', async () => {
  const node = new Fixture()
  node.engine.behaviours.set('busybox', { prepareError: 'No such image', log: [{ atMs: 1, text: 'x' }] })
  const manager = await node.open([assignment('a')])
  subscribe(manager, ['a'], once)
  await node.run(10)
  assert.deepEqual([lines(manager), manager.of('log-end').length], [[], 1])
  await node.stop()
})

test('a follower gets the logs of later tasks once these have started', async () => {
  const node = new Fixture()
  node.engine.behaviours.set('slow', { prepareMs: 1000, log: [{ atMs: 1, text: 'late' }] })
  const manager = await node.open()
  subscribe(manager, [], { ...once, follow: true })
  manager.assign('incremental', 1, 2, [assignment('a', image('slow', 'web'))])
  await node.run(500)
  assert.deepEqual(lines(manager), [])
  await node.run(1000)
  assert.deepEqual(lines(manager), ['a late'])
  assert.equal(manager.of('log-end').length, 0)
  manager.assign('incremental', 2, 3, [{ op: 'remove', kind: 'task', id: 'a' }])
  await node.run(100)
  manager.assign('incremental', 3, 4, [assignment('a', image('slow', 'web'))])
  await node.run(1500)
  assert.deepEqual(lines(manager), ['a late', 'a late'], 'it came back, with a new container')
  await node.stop()
})

test('a follower gets the logs of existing tasks', async () => {
  const node = new Fixture()
  node.engine.behaviours.set('one', { log: [{ atMs: 1, text: 'early' }] })
  const manager = await node.open([assignment('a', image('one', 'web'))])
  await node.run(100)
  subscribe(manager, [], { ...once, follow: true })
  await node.run(100)
  assert.deepEqual(lines(manager), ['a early'])
  assert.equal(manager.of('log-end').length, 0)
  await node.stop()
})

test('the agent sends no more than the reader’s credit allows', async () => {
  const node = new Fixture()
  // Sizes the text so that each message, including its overhead, counts as 16 KB.
  const text = 'x'.repeat(16 * 1024 - logMessageBytes({ data: Buffer.alloc(0) }))
  const inWindow = windowBytes / (16 * 1024)
  const count = 8 * inWindow
  node.engine.behaviours.set('busybox', { log: Array.from({ length: count }, (_, atMs) => ({ atMs, text })) })
  const manager = await node.open([assignment('a')])
  subscribe(manager, ['a'], once)
  await node.run(1000)
  assert.equal(lines(manager).length, inWindow)
  manager.say({ type: 'log-credit', subscriptionId: 's', bytes: 3 * 16 * 1024 })
  await node.run(1000)
  assert.equal(lines(manager).length, inWindow + 3)
  manager.say({ type: 'log-unsubscribe', subscriptionId: 's' })
  manager.say({ type: 'log-credit', subscriptionId: 's', bytes: 100 * text.length })
  await node.run(1000)
  assert.deepEqual([lines(manager).length, manager.of('log-end')], [inWindow + 3, []])
  await node.stop()
})

test('a follower gets the position of its first message, even among messages with the same timestamp', async () => {
  const node = new Fixture()
  const log = new FakeLog()
  for (const text of ['1', '2', '3'])
    log.append({ stream: 'stdout', timestampNs: 5n, attrs: {}, data: Buffer.from(text) })
  node.engine.logs.set('a', log)
  const manager = await node.open([assignment('a')])
  subscribe(manager, ['a'], { ...once, follow: true }, new Map([['a', { tail: 1 }]]))
  await node.run(100)
  const [first = Buffer.alloc(0)] = manager.frames
  assert.deepEqual(decodeLogFrame(first).positions?.get('a'), { sinceNs: 0n, skip: 2 })
  assert.deepEqual(lines(manager), ['a 3'])
  await node.stop()
})

const line = (timestampNs: bigint, data = `${timestampNs}`) =>
  ({ stream: 'stdout', timestampNs, attrs: {}, data: Buffer.from(data) }) as const

test('lines that a follower gets within 10 ms come in one frame', async () => {
  const node = new Fixture()
  const log = new FakeLog()
  node.engine.logs.set('a', log)
  const manager = await node.open([assignment('a')])
  subscribe(manager, ['a'], { ...once, follow: true })
  await node.run(100)
  log.append(line(1n))
  await node.run(0)
  log.append(line(2n))
  await node.run(4)
  log.append(line(3n))
  await node.run(5)
  assert.deepEqual(lines(manager), ['a 1'])
  await node.run(1)
  assert.deepEqual([lines(manager), manager.frames.length], [['a 1', 'a 2', 'a 3'], 2])
  await node.stop()
})

test('a follower gets no more than its credit allows, and the rest when it grants more', async () => {
  const node = new Fixture()
  const log = new FakeLog()
  node.engine.logs.set('a', log)
  const manager = await node.open([assignment('a')])
  subscribe(manager, ['a'], { ...once, follow: true })
  log.append(line(1n, 'x'.repeat(windowBytes)))
  log.append(line(2n))
  await node.run(100)
  assert.equal(lines(manager).length, 1)
  manager.say({ type: 'log-credit', subscriptionId: 's', bytes: windowBytes })
  await node.run(100)
  assert.deepEqual(lines(manager).slice(1), ['a 2'])
  log.append(line(3n, 'x'.repeat(windowBytes)))
  log.append(line(4n))
  await node.run(100)
  manager.say({ type: 'log-unsubscribe', subscriptionId: 's' })
  await node.run(100)
  assert.equal(lines(manager).length, 3)
  await node.stop()
})

test('a message that is too long for a frame is truncated', async () => {
  const node = new Fixture()
  const log = new FakeLog()
  node.engine.logs.set('a', log)
  for (const length of [maxLogMessageBytes, maxLogMessageBytes + 1]) log.append(line(1n, 'x'.repeat(length)))
  const manager = await node.open([assignment('a')])
  subscribe(manager, ['a'], once)
  await node.run(10)
  manager.say({ type: 'log-credit', subscriptionId: 's', bytes: 4 * maxLogMessageBytes })
  await node.run(10)
  const messages = manager.frames.flatMap((frame) => decodeLogFrame(frame).messages)
  assert.deepEqual(
    messages.map(({ data }) => data.length),
    [maxLogMessageBytes, maxLogMessageBytes],
  )
  await node.stop()
})

test('a reader that does not follow gets no logs of later tasks', async () => {
  const node = new Fixture()
  const text = 'x'.repeat(windowBytes)
  node.engine.behaviours.set('busybox', { log: [1, 2].map((atMs) => ({ atMs, text })) })
  const manager = await node.open([assignment('a')])
  subscribe(manager, ['a', 'b'], once)
  await node.run(10)
  // Task `b` arrives as already running, as if the agent had lost its database.
  const status = { state: TaskState.Running, timestampMs: 0, message: 'started' }
  manager.assign('incremental', 1, 2, [assignment('b', { status })])
  await node.run(10)
  manager.say({ type: 'log-credit', subscriptionId: 's', bytes: 9 * windowBytes })
  await node.run(100)
  assert.deepEqual(lines(manager), ['a xxxxxxxxxx', 'a xxxxxxxxxx'])
  assert.equal(manager.of('log-end').length, 1)
  await node.stop()
})

test('a tail of 0 returns no messages', async () => {
  const node = new Fixture()
  const log = new FakeLog()
  log.append(line(1n))
  node.engine.logs.set('a', log)
  const manager = await node.open([assignment('a')])
  subscribe(manager, ['a'], once, new Map([['a', { tail: 0 }]]))
  await node.run(10)
  assert.deepEqual([lines(manager), manager.of('log-end').length], [[], 1])
  await node.stop()
})

test('a log that a follower cannot read does not disturb the others', async () => {
  const node = new Fixture()
  node.engine.behaviours.set('one', { log: [{ atMs: 1, text: 'fine' }] })
  const log = new FakeLog()
  log.read = () => {
    throw new Error('the log driver does not support reading')
  }
  node.engine.logs.set('a', log)
  const manager = await node.open([assignment('a'), assignment('b', image('one', 'web'))])
  subscribe(manager, ['a', 'b'], { ...once, follow: true })
  await node.run(100)
  assert.deepEqual(lines(manager), ['b fine'])
  await node.stop()
})

test('a new session starts without the subscriptions of the previous one', async () => {
  const node = new Fixture()
  const log = new FakeLog()
  node.engine.logs.set('a', log)
  const first = await node.open([assignment('a')])
  subscribe(first, ['a'], { ...once, follow: true })
  await node.run(10)
  first.link.cut()
  const second = await node.reconnect()
  second.open()
  await node.run(10)
  log.append(line(1n))
  await node.run(100)
  assert.deepEqual(second.frames, [])
  await node.stop()
})

test('a follower gets the logs that tasks write while their node leaves', async () => {
  const node = new Fixture()
  node.engine.behaviours.set('busybox', { stopMs: 1000 })
  const log = new FakeLog()
  node.engine.logs.set('a', log)
  const manager = await node.open([assignment('a')])
  subscribe(manager, ['a'], { ...once, follow: true })
  const left = node.agent.leave()
  await node.run(500)
  log.append(line(1n, 'bye'))
  await node.run(2000)
  await left
  assert.deepEqual(lines(manager), ['a bye'])
})

test('a frame is sent when it reaches 32 KB, and includes the labels of each message', async () => {
  const node = new Fixture()
  const log = new FakeLog()
  node.engine.logs.set('a', log)
  const text = 'x'.repeat(16 * 1024)
  for (let at = 1n; at <= 5n; at++) log.append({ ...line(at, text), attrs: { odd: String(at % 2n) } })
  const manager = await node.open([assignment('a')])
  subscribe(manager, ['a'], once)
  await node.run(100)
  const frames = manager.frames.map((frame) =>
    decodeLogFrame(frame).messages.map(({ source }) => source.attrs['odd']),
  )
  assert.deepEqual(frames, [['1', '0'], ['1', '0'], ['1']])
  await node.stop()
})

test('the agent stops reading for a subscription that has ended or was replaced', async () => {
  const node = new Fixture()
  const log = new FakeLog()
  node.engine.logs.set('a', log)
  let open = 0
  const read = log.read.bind(log)
  log.read = async function* (...desired) {
    open++
    try {
      yield* read(...desired)
    } finally {
      open--
    }
  }
  for (const at of [1n, 2n]) log.append(line(at, 'x'.repeat(windowBytes)))
  const manager = await node.open([assignment('a')])
  for (const follow of [false, true]) {
    for (let times = 0; times < 2; times++) {
      subscribe(manager, ['a'], { ...once, follow })
      await node.run(10)
      assert.equal(open, 1)
    }
    manager.say({ type: 'log-unsubscribe', subscriptionId: 's' })
    await node.run(10)
    assert.equal(open, 0)
  }
  await node.stop()
})
