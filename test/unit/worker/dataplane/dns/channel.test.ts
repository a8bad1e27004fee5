import assert from 'node:assert/strict'
import { ChildProcess } from 'node:child_process'
import { Socket } from 'node:net'
import { test } from 'node:test'
import { Channel } from '../../../../../src/worker/dataplane/dns/channel.js'
import { listUpstreams } from '../../../../../src/worker/dataplane/dns/monitor/monitor.js'

/** Returns both ends of an IPC channel. */
function connected(): readonly [ChildProcess, ChildProcess] {
  const [a, b] = [new ChildProcess(), new ChildProcess()]
  const sendTo = (peer: ChildProcess) => ({ send: (message: unknown) => peer.emit('message', message) })
  return [Object.assign(a, sendTo(b)), Object.assign(b, sendTo(a))]
}

test('each request gets its own response or error, and malformed messages are ignored', async () => {
  const [near, far] = connected()
  const channel = new Channel<string, string>(near)
  void new Channel(far, ({ body }) => {
    if (body === 'slow') return new Promise(() => undefined)
    return body === 'bad'
      ? Promise.reject(new Error('refused'))
      : Promise.resolve({ body: `got ${String(body)}` })
  })
  const slow = channel.request('slow')
  for (const message of [null, 'text', {}, { id: '0' }, { id: 0, error: 1 }]) near.emit('message', message)
  const responses = await Promise.all([channel.request('a'), channel.request('b')])
  assert.deepEqual(
    responses.map(({ body }) => body),
    ['got a', 'got b'],
  )
  await assert.rejects(channel.request('bad'), /refused/)
  near.emit('disconnect')
  await assert.rejects(slow, /the DNS process has ended/)
  assert.throws(() => new Channel(new ChildProcess()), /no IPC channel/)
})

test("a container of internal networks never uses the host's resolvers", () => {
  const upstreams = (
    hasEngineResolver: boolean,
    isInternal: boolean,
    servers: string[],
    hasLocalNetwork = false,
  ) => {
    const sandbox = {
      path: '',
      taskId: '',
      networkIds: [],
      addresses: [],
      hasEngineResolver,
      isInternal,
      servers,
    }
    return listUpstreams(sandbox, { hostServers: ['::9'], hasLocalNetwork }).map(
      ({ address, from }) => `${address} ${from}`,
    )
  }
  assert.deepEqual(upstreams(true, false, ['::1']), ['127.0.0.11 sandbox'])
  assert.deepEqual(upstreams(true, true, [], true), ['127.0.0.11 sandbox'])
  assert.deepEqual(upstreams(true, true, []), [])
  assert.deepEqual(upstreams(false, false, ['::1']), ['::1 sandbox'])
  assert.deepEqual(upstreams(false, false, ['127.0.0.11']), ['::9 host'])
})

test('a socket is closed once it is sent or its message is malformed, and a failed send fails the request', async () => {
  const failure = new Error('channel closed')
  const peer = Object.assign(new ChildProcess(), {
    send: (_message: unknown, _socket: unknown, done: (error: Error | null) => void) =>
      done(errors.shift() ?? null),
  })
  const errors = [null, failure]
  const channel = new Channel<string, string>(peer)
  const [sent, stray] = [new Socket(), new Socket()]
  const first = channel.request('a', sent)
  await assert.rejects(channel.request('b'), failure)
  peer.emit('message', { id: 'x' }, stray)
  // Neither a request without a handler nor a response without a request has an effect.
  for (const message of [{ id: 0, request: '' }, { id: 9 }, { id: 0, response: 'done' }])
    peer.emit('message', message)
  assert.deepEqual([(await first).body, sent.destroyed, stray.destroyed], ['done', true, true])
})
