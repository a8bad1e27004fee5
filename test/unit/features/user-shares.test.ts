import assert from 'node:assert/strict'
import { PassThrough, Readable } from 'node:stream'
import { test, type TestContext } from 'node:test'
import { connectionPair } from '../../../src/env/connection-pair.js'
import { stackLabel } from '../../../src/model/stack.js'
import { userPermits } from '../../../src/routes/access/user-requests.js'
import { RemoteExecs, userExecLimits } from '../../../src/routes/remote/remote-execs.js'
import { engineCalls } from '../../../src/wire/calls/engine-call.js'
import { usageCall } from '../../../src/features/usage/calls.js'
import { handle, handleStream } from '../../../src/wire/rpc/index.js'
import { aNode, aTask, newObject } from '../../lib/fakes/builders.js'
import { calleeServing } from '../../lib/fakes/calls.js'
import { runFor } from '../../lib/fakes/run-for.js'
import { shopService } from '../../lib/attacks/ways-out.js'
import { addOwnTask, ci, root, userApp } from '../routes/user-app.js'
import { allFeatures } from '../../lib/features.js'

const colleague = { ...ci, name: 'colleague', fingerprint: 'other key' }
const boss = { ...ci, name: 'boss', fingerprint: 'third key' }
const shareOf = (permits: number) => Math.ceil(permits / 5)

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
  const node = { execs: 0, usageCalls: 0 }
  const handlers = [
    handleStream(engineCalls.request, async () => ({
      reply: { status: 201, mediaType: 'application/json' as const },
      output: Readable.from([Buffer.from(JSON.stringify({ Id: String(++node.execs) }))]),
    })),
    handleStream(engineCalls.attach, async () => ({ reply: { status: 200 }, output: new PassThrough() })),
    handle(usageCall, () => new Promise<never>(() => node.usageCalls++)),
  ]
  const callee = calleeServing('node', handlers, env)
  swarm.calleeOf = () => callee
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
    const [client, startMs] = [start(...request), env.monotonicMs()]
    for (let step = 0; client.response === '' && !client.socket.destroyed; step++)
      await runFor(env, step < 30 ? 0 : step)
    return { ...client, status: Number(client.response.split(' ')[1]), waitedMs: env.monotonicMs() - startMs }
  }
  const createExec = async (caller: typeof root) => {
    const created = await send(caller, 'POST /containers/shop_web.1.own/exec', '{"Cmd":["sh"]}')
    created.socket.destroy()
    return { ...created, id: node.execs }
  }
  return { ...made, node, start, send, createExec }
}

test("a user's debt of time delays all its requests, but not those of others", async (t) => {
  const { env, swarm, send } = await setUp(t)
  for (const line of ['GET /services', 'GET /swarm', 'POST /services/create', 'GET /events', 'no HTTP']) {
    await runFor(env, 20_000)
    const share = swarm.localManager()?.shares.of(ci)
    for (let part = 0; part < 30; part++) {
      share?.spend(200)
      await runFor(env, 450)
    }
    for (const other of [root, boss, colleague]) assert.equal((await send(other, line)).waitedMs, 0, line)
    assert.ok((await send(ci, line)).waitedMs > 5000, line)
  }
})

test('a user pays for the time of its requests', async (t) => {
  const { env, swarm, send } = await setUp(t)
  // Each `/info` takes a second.
  swarm.status = () => (env.advance(1000), swarm.state)
  const waits: number[] = []
  for (let count = 0; count < 8; count++) waits.push((await send(ci, 'GET /info')).waitedMs)
  assert.ok((waits.at(-1) ?? 0) > 4000, waits.join())
})

test('open execs of several users leave room for another user, and for an administrator', async (t) => {
  const { env, start, send, createExec } = await setUp(t)
  const hoard = async (caller: typeof root) => {
    const clients = []
    for (let count = 0; count < engineCalls.attach.limits.perPeer; count++)
      clients.push(start(caller, `POST /exec/${(await createExec(caller)).id}/start`, '{}'))
    for (let step = 0; step < 20; step++) await runFor(env, 100)
    return clients
  }
  const running = (clients: Awaited<ReturnType<typeof hoard>>) =>
    clients.filter(({ response }) => response.includes(' 200 '))
  const hoarded = await hoard(ci)
  assert.equal(running(hoarded).length, 8)
  assert.equal(running(await hoard(colleague)).length, 6)
  assert.equal((await send(root, `POST /exec/${(await createExec(root)).id}/start`, '{}')).status, 200)

  for (const { socket } of running(hoarded).slice(0, 3)) socket.destroy()
  for (let step = 0; step < 20; step++) await runFor(env, 100)
  assert.ok(running(hoarded).length > 8, 'an exec that waits gets a place that is free again')
  for (let step = 0; step < 30; step++) await runFor(env, 1000)
  assert.match(hoarded.at(-1)?.response ?? '', / 503 .*ci has \d open calls .* which is its share/s)
})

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

test('a user cannot take all calls of one kind to a node', async (t) => {
  const { env, node, start } = await setUp(t)
  const calls = async (caller: typeof root) => {
    for (let count = 0; count < 8; count++) start(caller, 'GET /skep/v1/usage')
    const before = node.usageCalls
    while (node.usageCalls === before) await runFor(env, 0)
    for (let step = 0; step < 10; step++) await runFor(env, 0)
    return node.usageCalls - before
  }
  assert.deepEqual([await calls(ci), await calls(colleague), await calls(root)], [1, 1, 2])
})

test('a user may create only so many execs without starting them, and starts one with a small body', async (t) => {
  const { send, createExec } = await setUp(t)
  for (let count = 0; count < userExecLimits.unstarted; count++)
    assert.equal((await createExec(ci)).status, 201)
  assert.match((await createExec(ci)).response, / 400 .*100 execs that it has not started/s)
  assert.equal((await createExec(colleague)).status, 201)
  for (const headers of [[], ['Connection: Upgrade', 'Upgrade: tcp']])
    assert.equal((await send(ci, 'POST /exec/1/start', '{}'.padEnd(1025), ...headers)).status, 413)
  assert.equal((await send(ci, 'POST /exec/1/start', '{}')).status, 200)
  assert.equal((await createExec(ci)).status, 201)
})

test("a user's execs push out only its own, and only those that have ended", () => {
  const execs = new RemoteExecs()
  const container = { nodeId: 'node', containerId: 'c', task: aTask({ id: 'own' }) }
  execs.add(undefined, 'of admin', container)
  execs.add('key', 'unstarted', container)
  execs.add('key', 'long', container)
  Object.assign(execs.find('key', 'long') ?? {}, { isStarted: true, isOpen: true })
  for (let id = 0; id < 20_000; id++) {
    execs.add('key', String(id), container)
    Object.assign(execs.find('key', String(id)) ?? {}, { isStarted: true })
  }
  const isKnown = (id: string) => execs.find(undefined, id) !== undefined
  assert.deepEqual(['of admin', 'unstarted', 'long', '0', '19999'].map(isKnown), [
    true,
    true,
    true,
    false,
    true,
  ])
})

test('a user has a share of the streams, which closing one frees', async (t) => {
  const { env, send } = await setUp(t)
  const streams = []
  for (let count = 0; count < shareOf(userPermits.streams); count++)
    streams.push(await send(ci, count % 2 === 0 ? 'GET /events' : 'GET /skep/v1/watch'))
  assert.ok(streams.every(({ status }) => status === 200))
  for (const line of ['GET /events', 'GET /services/shop_web/logs', 'POST /exec/1/start'])
    assert.match((await send(ci, line)).response, / 503 .*ci has 103 open streams/s)
  for (const [caller, line] of [
    [ci, 'GET /services'],
    [colleague, 'GET /events'],
    [boss, 'GET /events'],
  ] as const)
    assert.equal((await send(caller, line)).status, 200)
  streams[0]?.socket.destroy()
  await runFor(env, 0)
  assert.equal((await send(ci, 'GET /events')).status, 200)
})

test("a user's requests beyond its share wait until one of them ends", async (t) => {
  const { env, start, send } = await setUp(t)
  const stalled = Array.from({ length: shareOf(userPermits.requests) }, () => start(ci, 'GET /skep/v1/usage'))
  const last = start(ci, 'GET /services')
  for (let step = 0; step < 30; step++) await runFor(env, 10)
  assert.equal((await send(colleague, 'GET /services')).status, 200)
  assert.equal(last.response, '')
  stalled[1]?.socket.destroy()
  for (let step = 0; step < 5; step++) await runFor(env, 10)
  assert.match(last.response, / 200 /)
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

test('writes beyond the share of the Raft log wait, and are refused if that would take too long', async (t) => {
  const { store, send, records } = await setUp(t)
  const config = (Name: string) =>
    JSON.stringify({ Name, Labels: { [stackLabel]: 'shop' }, Data: 'AAAA'.repeat(250_000) })
  const waits = []
  for (let count = 0; count < 24; count++) {
    const { status, waitedMs } = await send(ci, 'POST /configs/create', config(`shop_${count}`))
    waits.push(status === 201 ? waitedMs : NaN)
  }
  assert.ok((waits.at(-1) ?? 0) > 1000 && waits.every(Number.isFinite), waits.join())
  const service = (name: string, Replicas: number) =>
    JSON.stringify(shopService(name, { Mode: { Replicated: { Replicas } } }))
  assert.equal((await send(colleague, 'POST /services/create', service('shop_a', 1))).waitedMs, 0)

  // The tasks that a service will get count too.
  await send(root, 'POST /skep/v1/stacks/shop/grants', '{"add":["tasks=9999"]}')
  assert.equal((await send(ci, 'POST /services/create', service('shop_big', 3000))).status, 201)
  const refused = await send(ci, 'POST /services/create', service('shop_more', 1))
  assert.match(refused.response, / 503 .*nothing has changed: try again in \d\d seconds/s)
  assert.equal(store.view.services.countBy('name', 'shop_more'), 0)
  assert.equal((await send(ci, 'GET /swarm')).status, 403)
  assert.ok(
    records().some(({ action }) => action === 'inspect the swarm'),
    'a refusal still gets its record',
  )
})

test('the deployment of 30 services, as the docker CLI makes it, waits for no share', async (t) => {
  const { env, send } = await setUp(t)
  const startMs = env.monotonicMs()
  const Env = Array.from({ length: 30 }, (_, at) => `VARIABLE_${at}=${'a'.repeat(40)}`)
  for (let count = 0; count < 30; count++) {
    const spec = shopService(`shop_${count}`, { Mode: { Replicated: { Replicas: 3 } }, container: { Env } })
    assert.equal((await send(ci, 'GET /networks')).status, 200)
    assert.equal((await send(ci, 'POST /services/create', JSON.stringify(spec))).status, 201)
  }
  assert.equal(env.monotonicMs(), startMs)
})
