import assert from 'node:assert/strict'
import { PassThrough, Readable } from 'node:stream'
import { finished } from 'node:stream/promises'
import { test, type TestContext } from 'node:test'
import { connectionPair } from '../../../src/env/connection-pair.js'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import { userBodyBound } from '../../../src/routes/access/request-access.js'
import { userLimits } from '../../../src/routes/access/user-limits.js'
import { RemoteExecs } from '../../../src/routes/remote/remote-execs.js'
import { engineCalls } from '../../../src/wire/calls/engine-call.js'
import { handleStream } from '../../../src/wire/rpc/index.js'
import { aNode, aTask, newObject } from '../../lib/fakes/builders.js'
import { calleeServing } from '../../lib/fakes/calls.js'
import { runFor } from '../../lib/fakes/run-for.js'
import { shopService } from '../../lib/attacks/escapes.js'
import { addOwnTask, ci, root, userApp } from '../routes/user-app.js'
import { allFeatures } from '../../lib/features.js'

const colleague = { ...ci, name: 'colleague', fingerprint: 'other key' }
const boss = { ...ci, name: 'boss', fingerprint: 'third key' }

/** Returns an app with the deployers `ci` and `colleague`, the administrator `boss`, and a task on a node whose execs never end. */
async function setUp(t: TestContext) {
  const made = await userApp(t, 'deploy', allFeatures)
  const { app, env, store, swarm } = made
  await store.update((tx) => {
    for (const [{ name: id, fingerprint }, role] of [
      [colleague, 'deploy'],
      [boss, 'admin'],
    ] as const)
      tx.create('users', {
        id,
        role,
        stacks: role === 'admin' ? [] : ['shop'],
        expiresAtMs: tx.nowMs + 1e9,
        fingerprint,
      })
    tx.create('nodes', newObject(aNode({ id: 'node' })))
  })
  await addOwnTask(store, 'node')
  const node = { execs: 0 }
  const handlers = [
    handleStream(engineCalls.request, async () => ({
      reply: { status: 201, mediaType: 'application/json' as const },
      output: Readable.from([Buffer.from(JSON.stringify({ Id: String(++node.execs) }))]),
    })),
    handleStream(engineCalls.attach, async () => ({ reply: { status: 200 }, output: new PassThrough() })),
  ]
  const callee = calleeServing('node', handlers, env)
  swarm.getCallee = () => callee
  await app.ready()

  /** Sends a request on a new connection. `response` grows as it arrives. */
  const start = (caller: typeof root, line: string, body = '', ...headers: string[]) => {
    const [near, far] = connectionPair()
    const client = { response: '', socket: far }
    made.callers.byConnection.set(far, caller)
    app.server.emit('connection', far)
    near.on('data', (chunk: Buffer) => (client.response += chunk.toString()))
    const head = [
      `${line} HTTP/1.1`,
      'Host: a',
      'Content-Type: application/json',
      `Content-Length: ${body.length}`,
    ]
    near.write([...head, ...headers, '', body].join('\r\n'))
    t.after(() => far.destroy())
    return client
  }
  /** Like `start`, but waits for the response while the clock runs. */
  const send = async (...request: Parameters<typeof start>) => {
    const client = start(...request)
    for (let step = 0; client.response === '' && !client.socket.destroyed; step++)
      await runFor(env, step < 30 ? 0 : step)
    return { ...client, status: Number(client.response.split(' ')[1]) }
  }
  const createExec = async (caller: typeof root) => {
    const created = await send(caller, 'POST /containers/shop_web.1.own/exec', '{"Cmd":["sh"]}')
    created.socket.destroy()
    return { ...created, id: node.execs }
  }
  return { ...made, start, send, createExec }
}

test('an administrator that becomes a deployer while its request waits gets no exec of others', async (t) => {
  const { store, swarm, send, createExec } = await setUp(t)
  const { id } = await createExec(root)
  const manager = await swarm.manager()
  swarm.manager = async () => {
    swarm.manager = () => Promise.resolve(manager)
    await store.update((tx) => void tx.update('users', 'boss', { role: 'deploy', stacks: ['shop'] }))
    return manager
  }
  assert.equal((await send(boss, `POST /exec/${id}/start`, '{}')).status, 404)
})

test('pongs do not pile up for a client that never reads', async (t) => {
  const { env, start } = await setUp(t)
  const key = 'Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA=='
  const client = start(
    ci,
    'GET /skep/v1/watch',
    '',
    'Connection: Upgrade',
    'Upgrade: websocket',
    'Sec-WebSocket-Version: 13',
    key,
  )
  while (!client.response.includes('listAgain')) await runFor(env, 0)
  const ping = Buffer.from([0x89, 0x84, 0, 0, 0, 0, ...Buffer.from('ping')])
  client.socket.push(Buffer.concat(Array<Buffer>(1000).fill(ping)))
  while (!client.response.includes('ping')) await runFor(env, 0)
  await runFor(env, 1000)
  assert.equal(client.response.match(/ping/g)?.length, 1)
})

test("a user's execs push out only its own, and none that is open", () => {
  const execs = new RemoteExecs()
  const container = { nodeId: 'node', containerId: 'c', task: aTask({ id: 'own' }) }
  execs.add(undefined, 'of admin', container)
  execs.add('key', 'long', container)
  Object.assign(execs.find('key', 'long') ?? {}, { isOpen: true })
  for (let id = 0; id < 20_000; id++) execs.add('key', String(id), container)
  const known = ['of admin', 'long', '0', '19999'].filter((id) => execs.find(undefined, id))
  assert.deepEqual(known, ['of admin', 'long', '19999'])
})

test('a user gets 429 beyond its open requests, until it closes one', async (t) => {
  const { env, send } = await setUp(t)
  const streams = []
  for (let count = 0; count < userLimits.openRequests; count++) streams.push(await send(ci, 'GET /events'))
  assert.ok(streams.every(({ status }) => status === 200))
  for (const headers of [[], ['Connection: Upgrade', 'Upgrade: tcp']]) {
    const { response } = await send(ci, 'POST /containers/shop_web.1.own/attach', '', ...headers)
    assert.match(response, / 429 .*Retry-After: 1\r.*ci has 128 open requests/s)
  }
  for (const other of [colleague, boss, root]) assert.equal((await send(other, 'GET /events')).status, 200)
  streams[0]?.socket.destroy()
  await runFor(env, 0)
  assert.equal((await send(ci, 'GET /events')).status, 200)
})

test('a user gets 429 beyond its rate, and others do not', async (t) => {
  const usual = { ...userLimits }
  t.after(() => Object.assign(userLimits, usual))
  Object.assign(userLimits, { requestsPerMinute: 5 })
  const { send } = await setUp(t)
  // The library reads the real clock.
  t.mock.method(Date, 'now', () => 0)
  for (let count = 0; count < userLimits.requestsPerMinute; count++)
    assert.equal((await send(ci, 'GET /services')).status, 200)
  assert.match(
    (await send(ci, 'GET /services')).response,
    / 429 .*Retry-After: 60\r.*try again in 60 seconds/s,
  )
  for (const other of [colleague, boss, root]) assert.equal((await send(other, 'GET /services')).status, 200)
  t.mock.method(Date, 'now', () => 60_000)
  assert.equal((await send(ci, 'GET /services')).status, 200)
})

test("a user's body has a bound, also in an upgrade", async (t) => {
  const { send, createExec } = await setUp(t)
  const values = JSON.stringify({ Args: Array(userBodyBound.values).fill(0) })
  const bytes = '{}'.padEnd(userBodyBound.bytes + 1)
  for (const body of [values, bytes])
    assert.equal((await send(ci, 'POST /services/create', body)).status, 413)
  assert.notEqual((await send(boss, 'POST /services/create', bytes)).status, 413)
  const start = `POST /exec/${(await createExec(ci)).id}/start`
  assert.equal((await send(ci, start, bytes, 'Connection: Upgrade', 'Upgrade: tcp')).status, 413)
})

test('the services of a deployment have bounds together', async (t) => {
  const { post } = await userApp(t, 'deploy', allFeatures)
  const plan = async (count: number, value: string) => {
    const services = Array.from({ length: count }, (_, at) =>
      shopService(`shop_${at}`, { container: { Env: [`A=${value}`] } }),
    )
    return (await post('/skep/v1/stacks/shop/specs/plan', { services })).body
  }
  for (const value of ['{{.Task.ID}}'.repeat(250), 'a'.repeat(51_000)]) {
    assert.doesNotMatch(await plan(20, value), /a deployer may send/)
    assert.match(await plan(21, value), /a deployer may send/)
  }
})

test('a history is sent one large deployment at a time', async (t) => {
  const { app, post } = await userApp(t, 'deploy', allFeatures)
  const large = (at: number) =>
    shopService(`shop_${at}`, { container: { Args: Array(2).fill('a'.repeat(60_000)) } })
  for (const services of [[0, 1, 2, 3, 4].map(large), [shopService('shop_a')], [shopService('shop_b')]])
    assert.equal((await post('/skep/v1/stacks/shop/specs', { services })).statusCode, 200)
  const response = await app.inject({ url: '/skep/v1/stacks/shop/specs', payloadAsStream: true })
  const chunks: string[] = []
  await finished(response.stream().on('data', (chunk: Buffer) => chunks.push(chunk.toString())))
  assert.equal(chunks.length, 3)
  assert.equal(JSON.parse(chunks.join('')).deployments.length, 3)
})

test('a refusal does not repeat a long name for each of its violations', async (t) => {
  const { post } = await userApp(t, 'deploy', allFeatures)
  const reserved = Array.from({ length: 50 }, (_, at) => [`skep.${at}`, 'a'] as const)
  const Labels = { ...Object.fromEntries(reserved), [stackLabel]: 'shop' }
  const { statusCode, body } = await post('/networks/create', { Name: 'shop_'.padEnd(1e6, 'a'), Labels })
  assert.deepEqual([statusCode, body.length < 50_000], [403, true])
})
