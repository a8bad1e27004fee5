import assert from 'node:assert/strict'
import { PassThrough, Readable } from 'node:stream'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { once } from 'node:events'
import type { WebSocket } from 'ws'
import type { LogBatch, LogRequest } from '../../../src/model/logs.js'
import { clusterError } from '../../../src/model/errors.js'
import { readLogs, serveLogs } from '../../../src/node/log-relay.js'
import { SimulatedEnv } from '../../lib/simulated-env.js'
import { webSocketPair } from '../../lib/web-socket-pair.js'
import { eventually } from '../../lib/eventually.js'
import { logged } from './logged.js'
import { encodeLogStarts } from '../../../src/wire/index.js'

const request: LogRequest = {
  selector: { serviceIds: ['web'], taskIds: [] },
  options: { follow: false, stdout: true, stderr: true },
  starts: new Map(),
}
const source = { nodeId: 'n1', serviceId: 'web', taskId: 't1', stream: 'stdout', attrs: {} } as const
const batch: LogBatch = { messages: [{ source, timestampNs: 1n, data: Buffer.from('hello') }] }

for (const [end, error] of [
  ['the end', undefined],
  ['an error', clusterError('Unknown', 'incomplete')],
] as const) {
  test(`${end} of relayed logs does not wait for the connection to close`, async (t) => {
    const { near, far } = await webSocketPair(t)
    t.mock.method(far, 'close', () => undefined)
    serveLogs(new SimulatedEnv(1), far, async function* () {
      yield await Promise.resolve(batch)
      if (error !== undefined) throw error
    })
    const lines: string[] = []
    const read = async () => {
      for await (const { messages } of readLogs(() => Promise.resolve(near), request, t.signal))
        lines.push(...messages.map(({ data }) => data.toString()))
    }
    if (error === undefined) await read()
    else await assert.rejects(read(), { message: error.message })
    assert.deepEqual(lines, ['hello'])
  })
}

test('logs that are larger than the window arrive completely', async (t) => {
  const { near, far } = await webSocketPair(t)
  const large = { messages: [{ source, timestampNs: 1n, data: Buffer.alloc(100_000) }] }
  serveLogs(new SimulatedEnv(1), far, () => Readable.from(Array.from({ length: 20 }, () => large)))
  let count = 0
  for await (const { messages } of readLogs(() => Promise.resolve(near), request, t.signal))
    count += messages.length
  assert.equal(count, 20)
})

test('a reader reports a broken connection, but not its own cancellation or a normal close', async (t) => {
  const outcome = async (end: (far: WebSocket, cancel: () => void) => void) => {
    const { near, far } = await webSocketPair(t)
    const reader = new AbortController()
    far.once('message', () => end(far, () => reader.abort()))
    return readLogs(() => Promise.resolve(near), request, reader.signal).next()
  }
  await assert.rejects(
    outcome((far) => far.terminate()),
    { code: 'Unavailable' },
  )
  await assert.rejects(
    outcome((far) => far.send('{')),
    /malformed logs/,
  )
  assert.equal((await outcome((_far, cancel) => cancel())).done, true)
  assert.equal((await outcome((far) => far.close(1000))).done, true)
  const unreachable = () => Promise.reject(new Error('no leader'))
  await assert.rejects(readLogs(unreachable, request, t.signal).next(), { code: 'Unavailable' })
  assert.equal((await readLogs(unreachable, request, AbortSignal.abort()).next()).done, true)
})

test('the leader refuses a malformed request for logs', async (t) => {
  const { near, far } = await webSocketPair(t)
  serveLogs(new SimulatedEnv(1), far, () => assert.fail('read'))
  const closed = once(near, 'close')
  near.send(JSON.stringify({ ...request, selector: {}, starts: [] }))
  assert.match(String(await once(near, 'message')), /malformed request for logs/)
  assert.equal((await closed)[0], 1000)
})

test('a slow reader holds the leader back, and one that leaves ends the read', async (t) => {
  const { near, far } = await webSocketPair(t)
  const large = { messages: [{ source, timestampNs: 1n, data: Buffer.alloc(100_000) }] }
  const ends: boolean[] = []
  serveLogs(new SimulatedEnv(1), far, async function* (_request, signal) {
    try {
      for (;;) yield await nextTurn(large)
    } finally {
      ends.push(signal.aborted)
    }
  })
  const logs = readLogs(() => Promise.resolve(near), request, t.signal)
  await logs.next()
  await eventually('the reader to pause', () => near.isPaused)
  assert.ok(far.bufferedAmount < 400_000)
  await logs.return()
  await eventually('the read to end', () => ends.length === 1)
  assert.deepEqual(ends, [true])
})

test('a reader that keeps up is never paused', async (t) => {
  const { near, far } = await webSocketPair(t)
  const pause = t.mock.method(near, 'pause')
  const batches = new PassThrough({ objectMode: true })
  serveLogs(new SimulatedEnv(1), far, () => batches)
  const logs = readLogs(() => Promise.resolve(near), request, t.signal)
  for (let count = 0; count < 5; count++) {
    batches.write({ messages: [{ source, timestampNs: 1n, data: Buffer.alloc(100_000) }] })
    assert.equal((await logs.next()).done, false)
  }
  await logs.return()
  assert.equal(pause.mock.callCount(), 0)
})

test('the leader waits for a frame to leave only if more than the window is unsent', async (t) => {
  const { near, far } = await webSocketPair(t)
  const send = t.mock.method(far, 'send', () => undefined)
  t.mock.getter(far, 'bufferedAmount', () => send.mock.callCount() * 128 * 1024)
  serveLogs(new SimulatedEnv(1), far, () => Readable.from(Array.from({ length: 10 }, () => batch)))
  near.send(JSON.stringify({ ...request, starts: encodeLogStarts(request.starts) }))
  await eventually('the window to fill', () => send.mock.callCount() >= 3)
  await nextTurn()
  assert.equal(send.mock.callCount(), 3)
})

test('the leader survives an error of the connection to a reader', async (t) => {
  const { far } = await webSocketPair(t)
  const env = new SimulatedEnv(1)
  const lines = logged(t, env, 'debug')
  serveLogs(env, far, () => assert.fail('read'))
  far.emit('error', new Error('reset'))
  assert.deepEqual(lines, [{ err: 'reset' }])
})

test('a reader that is cancelled while it connects sends no request, and closes the connection', async (t) => {
  const { near, far } = await webSocketPair(t)
  far.once('message', () => far.send('{'))
  const reader = new AbortController()
  const logs = readLogs(() => Promise.resolve(near), request, reader.signal).next()
  reader.abort()
  assert.equal((await logs).done, true)
  assert.notEqual(near.readyState, near.OPEN)
})
