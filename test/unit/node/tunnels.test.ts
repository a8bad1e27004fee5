import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import type { TunnelRequest } from '../../../src/manager/manager.js'
import { SwarmError } from '../../../src/model/errors.js'
import { Tunnels } from '../../../src/node/tunnels.js'
import { CloseCode } from '../../../src/wire/index.js'
import { runFor } from '../../lib/run-for.js'
import { SimulatedEnv } from '../../lib/simulated-env.js'
import { webSocketPair } from '../../lib/web-socket-pair.js'
import { logged } from './logged.js'

const worker = { nodeId: 'n2', role: 'worker', clusterId: 'c' } as const

test('only the node that was asked can open the tunnel', async (context) => {
  const asked: TunnelRequest[] = []
  const env = new SimulatedEnv(1)
  const tunnels = new Tunnels(env, async (request) => void asked.push(request))
  const opened = tunnels.open('n2', 'exec by me: ls')
  const [request] = asked
  assert.equal(request?.nodeId, 'n2')
  assert.equal(request.purpose, 'exec by me: ls')
  const come = async (identity: Parameters<Tunnels['accept']>[1], greeting: string) => {
    const { near, far } = await webSocketPair(context)
    tunnels.accept(far, identity)
    near.send(greeting)
    const closed = once(near, 'close') as Promise<[number]>
    await once(far, 'message')
    // The manager waits one second for a refused connection to close.
    env.advance(1000)
    return { near, closed }
  }
  const greeting = JSON.stringify({ tunnelId: request.tunnelId })
  for (const { closed } of [
    await come({ ...worker, nodeId: 'n3' }, greeting),
    await come(worker, JSON.stringify({ tunnelId: 'another' })),
    await come(worker, 'no JSON'),
    await come(worker, '{}'),
    await come(worker, greeting.padEnd(1025)),
  ]) {
    assert.equal((await closed)[0], CloseCode.NotFound)
  }
  const { near: node } = await come(worker, greeting.padEnd(1024))
  const stream = await opened
  assert.equal(env.nextDueMs(), undefined)
  // Ignore the error that the test's cleanup causes.
  stream.on('error', () => undefined)
  stream.write('hello')
  const [data] = (await once(node, 'message')) as [Buffer]
  assert.equal(data.toString(), 'hello')
  const second = await come(worker, greeting)
  assert.equal((await second.closed)[0], CloseCode.NotFound, 'a tunnel is opened once')
})

test('a tunnel fails if its node cannot be asked or does not connect', async () => {
  const env = new SimulatedEnv(1)
  const refusal = new SwarmError('Unavailable', 'node n2 is not available')
  let asked = 0
  const refusing = new Tunnels(env, () => {
    asked++
    return Promise.reject(refusal)
  })
  const refused = assert.rejects(refusing.open('n2', ''), refusal)
  await runFor(env, 2900)
  // The request is retried, because the node's session may be moving to another manager.
  assert.ok(asked > 10)
  await runFor(env, 200)
  await refused
  const opened = new Tunnels(env, () => Promise.resolve()).open('n2', '')
  const rejected = assert.rejects(opened, { code: 'Unavailable', message: 'node n2 does not answer' })
  env.advance(10_000)
  await rejected
  assert.equal(env.nextDueMs(), undefined)
})

test('a connection that does not name its tunnel is closed', async (context) => {
  const env = new SimulatedEnv(1)
  const { near, far } = await webSocketPair(context)
  new Tunnels(env, () => Promise.resolve()).accept(far, worker)
  const closed = once(near, 'close')
  env.advance(5000)
  await closed
})

test('a tunnel that is refused for good fails at once', async () => {
  const env = new SimulatedEnv(1)
  const refusal = new SwarmError('NotFound', 'no such node')
  await assert.rejects(new Tunnels(env, () => Promise.reject(refusal)).open('n2', ''), refusal)
  assert.equal(env.nextDueMs(), undefined)
})

test('a manager survives an error of a tunnel', async (context) => {
  const env = new SimulatedEnv(1)
  const lines = logged(context, env, 'debug')
  const { far } = await webSocketPair(context)
  new Tunnels(env, () => Promise.resolve()).accept(far, worker)
  far.emit('error', new Error('reset'))
  assert.deepEqual(lines, [{ err: 'reset' }])
})
