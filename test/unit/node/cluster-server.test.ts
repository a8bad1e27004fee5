import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { connect, type Socket } from 'node:net'
import { test, type TestContext } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { connect as connectTls } from 'node:tls'
import {
  clientTlsOptions,
  lenientTlsOptions,
  peerIdentity,
  type NodeCredentials,
  type NodeIdentity,
  type NodeRole,
} from '../../../src/ca/index.js'
import type { IoEnv } from '../../../src/env/io.js'
import { callNode, type Caller } from '../../../src/node/cluster-port/cluster-calls.js'
import {
  ClusterServer,
  type ClusterRoutes,
  type SocketRoute,
} from '../../../src/node/cluster-port/cluster-server.js'
import { ConnectionCounter, type ConnectionLimits } from '../../../src/node/cluster-port/connection-limits.js'
import { openSocket } from '../../../src/node/cluster-port/open-socket.js'
import { CloseCode } from '../../../src/wire/index.js'
import { Attacker, closed } from '../../lib/attacker.js'
import { eventually } from '../../lib/eventually.js'
import { findProgram } from '../../lib/needs.js'
import { aManager, newNode, newRoot } from '../ca/helpers.js'
import { realEnv as env } from '../../lib/real-env.js'

// OpenSSL compares dates with the machine's clock.
const root = newRoot(env)
const node = (fields: Partial<NodeIdentity> & { readonly expiryMs?: number }) => newNode(env, root, fields)
/** A busy machine must not cause a timeout. */
const timeoutMs = 60_000
const expired = { expiryMs: -60_000 }

/** Starts a cluster port with one route and one call of each kind. It treats the node `gone` as removed. */
async function listen(
  t: TestContext,
  own: NodeCredentials = node(aManager),
  limits?: ConnectionLimits,
  clock: IoEnv = env,
) {
  const route = (fields: Partial<SocketRoute>): SocketRoute => ({
    roles: ['manager'],
    accept: (socket) => socket.close(),
    ...fields,
  })
  const stays: SocketRoute = { roles: ['manager', 'worker'], accept: () => undefined, acceptsRemoved: true }
  const whoCalls = (_args: unknown, { identity }: Caller) => Promise.resolve(identity?.nodeId ?? 'nobody')
  const routes: ClusterRoutes = {
    sockets: new Map([
      ['/plain', route({})],
      ['/raft', route({ acceptsExpired: true })],
      ['/session', stays],
    ]),
    calls: new Map([
      ['next', whoCalls],
      ['other', whoCalls],
    ]),
    expiredMayCall: new Set(['next']),
    roleOf: ({ nodeId, role }) => (nodeId === 'gone' ? undefined : role),
  }
  const server = new ClusterServer(clock, aManager.clusterId, own, routes, limits)
  t.after(() => server.close())
  const address = await server.listen({ host: '127.0.0.1', port: 0 })
  const open = async (path: string, credentials: NodeCredentials) => {
    const socket = await openSocket(env, address, path, {
      tls: clientTlsOptions(credentials),
      timeoutMs: 5000,
    })
    socket.terminate()
    return 'open'
  }
  const call = async (name: string, credentials: NodeCredentials) =>
    (await callNode(env, address, name, {}, { tls: clientTlsOptions(credentials) })).result
  return { server, address, open, call }
}

const refused = /the manager refuses this node: 403/

test('a removed node is refused on all paths, and its calls are anonymous', async (t) => {
  const { open, call } = await listen(t)
  const gone = node({ nodeId: 'gone' })
  await assert.rejects(open('/plain', gone), refused)
  await assert.rejects(open('/raft', gone), refused)
  // The session route accepts a removed node, so that it can notify the node of its removal.
  assert.equal(await open('/session', gone), 'open')
  assert.equal(await call('next', gone), 'nobody')
  assert.equal(await call('other', gone), 'nobody')
  assert.equal(await call('next', node({ ...expired, nodeId: 'gone' })), 'nobody')
})

test('an expired certificate opens only what is needed to renew it', async (t) => {
  const { open, call } = await listen(t)
  const late = node({ ...expired, nodeId: 'late' })
  assert.equal(await open('/raft', late), 'open')
  assert.equal(await call('next', late), 'late')
  await assert.rejects(open('/plain', late), refused)
  await assert.rejects(open('/session', late), refused)
  await assert.rejects(call('other', late), /certificate is not valid: CERT_HAS_EXPIRED/)
})

test('a demoted manager keeps its connections for a moment, and loses those that a worker may not have', async (t) => {
  const timers: (() => void)[] = []
  const slowEnv: IoEnv = {
    ...env,
    after: (delayMs, fn) => {
      if (delayMs < 5000) return env.after(delayMs, fn)
      timers.push(fn)
      return () => undefined
    },
  }
  let role: NodeRole = 'manager'
  const route = { accept: () => undefined }
  const server = new ClusterServer(slowEnv, aManager.clusterId, node(aManager), {
    sockets: new Map<string, SocketRoute>([
      ['/session', { roles: ['manager', 'worker'], ...route }],
      ['/relay', { roles: ['manager'], ...route }],
    ]),
    calls: new Map(),
    roleOf: () => role,
  })
  t.after(() => server.close())
  const { port } = await server.listen({ host: '127.0.0.1', port: 0 })
  const tls = clientTlsOptions(node({ nodeId: 'demoted' }))
  const open = (path: string) => openSocket(env, { host: '127.0.0.1', port }, path, { tls, timeoutMs: 5000 })
  const [session, relay] = await Promise.all([open('/session'), open('/relay')])
  t.after(() => session.terminate())
  const ended = new Promise((resolve) => relay.once('close', resolve))
  role = 'worker'
  server.recheck(new Set(['demoted']))
  await assert.rejects(open('/relay'), refused)
  assert.equal(relay.readyState, relay.OPEN)
  for (const fire of timers) fire()
  assert.equal(await ended, CloseCode.Refused)
  assert.equal(session.readyState, session.OPEN)
})

test('many nodes may get other roles at once, without a warning in the log', async (t) => {
  const { server } = await listen(t)
  const warnings: Error[] = []
  const onWarning = (warning: Error) => warnings.push(warning)
  process.on('warning', onWarning)
  t.after(() => process.off('warning', onWarning))
  for (let count = 0; count < 20; count++) server.recheck(new Set())
  await setImmediate()
  assert.deepEqual(warnings, [])
})

test(
  'both ends of a connection use TCP keep-alive, so that a power loss is detected',
  { skip: findProgram('ss') === undefined && 'skipped: needs ss' },
  async (t) => {
    const { address } = await listen(t)
    const socket = await openSocket(env, address, '/session', {
      tls: clientTlsOptions(node({})),
      timeoutMs: 5000,
    })
    t.after(() => socket.terminate())
    const filter = `( sport = :${address.port} or dport = :${address.port} )`
    await eventually('both ends to be watched', () => {
      const shown = execFileSync('ss', ['-tnoH', 'state', 'established', filter]).toString()
      return shown.match(/timer:\(keepalive/g)?.length === 2
    })
  },
)

test('each path checks the role and the swarm of a node', async (t) => {
  const { open, call } = await listen(t)
  const worker = node({ nodeId: 'worker1', role: 'worker' })
  assert.equal(await open('/session', worker), 'open')
  await assert.rejects(open('/plain', worker), refused)
  const foreign = node({ clusterId: 'another swarm with the same root' })
  await assert.rejects(open('/plain', foreign), refused)
  assert.equal(await call('other', foreign), 'nobody')
  assert.equal(await call('other', worker), 'worker1')
})

test('a node can identify a manager whose certificate has expired', async (t) => {
  const { address, call } = await listen(t, node({ ...aManager, ...expired }))
  const worker = node({ nodeId: 'worker1', role: 'worker' })
  await assert.rejects(call('next', worker), { code: 'Unavailable', message: /certificate has expired/ })
  const lenient = { rootPem: root.certificate.pem, nowMs: env.nowMs() }
  const callWith = (mayRespond: (identity: NodeIdentity | undefined) => boolean) =>
    callNode(
      env,
      address,
      'next',
      {},
      {
        tls: lenientTlsOptions(clientTlsOptions(worker)),
        verify: (socket) => {
          if (!mayRespond(peerIdentity(socket, lenient))) throw new Error('somebody else')
        },
      },
    )
  assert.equal((await callWith((identity) => identity?.nodeId === aManager.nodeId)).result, 'worker1')
  await assert.rejects(
    callWith(() => false),
    { code: 'Unavailable', message: /somebody else/ },
  )
})

test('a refused client cannot keep its connection', { timeout: 60_000 }, async (t) => {
  const { address } = await listen(t)
  const socket = connectTls({
    socket: connect({ ...address, allowHalfOpen: true }),
    rejectUnauthorized: false,
  })
  socket.on('error', () => undefined)
  const closed = new Promise((resolve) => socket.once('close', resolve))
  t.after(() => socket.destroy())
  socket.write('GET /plain HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n')
  const [response] = (await once(socket, 'data')) as [Buffer]
  assert.match(response.toString(), /403 Forbidden/)
  // The client only notices the closed connection when it writes.
  const writing = setInterval(() => socket.write('x'), 10)
  await closed
  clearInterval(writing)
})

test('when anonymous clients hold too many connections, the oldest are closed, and nodes are not affected', async (t) => {
  const { address, call } = await listen(t, node(aManager), { all: 100, anonymous: 5, perNode: 2 })
  const openSession = (nodeId: string) =>
    openSocket(env, address, '/session', {
      tls: clientTlsOptions(node({ nodeId, role: 'worker' })),
      timeoutMs: 5000,
    })
  const session = await openSession('worker1')
  t.after(() => session.terminate())

  const held = new Set<Socket>()
  const hold = async (localAddress: string) => {
    const socket = connect({ ...address, localAddress })
    held.add(socket)
    socket.on('error', () => undefined).on('close', () => held.delete(socket))
    await once(socket, 'connect')
    return socket
  }
  t.after(() => held.forEach((socket) => socket.destroy()))
  // Simulates a node that joins slowly, from another address.
  const joining = await hold('127.0.0.2')
  const first = await hold('127.0.0.3')
  for (let more = 0; more < 20; more++) await hold('127.0.0.3')
  await eventually('the oldest to be closed', () => held.size === 5)
  assert.ok(held.has(joining) && !held.has(first))
  assert.equal(session.readyState, session.OPEN)
  assert.equal(await call('other', node({ nodeId: 'worker2', role: 'worker' })), 'worker2')

  // Each node may have two connections at a time, independently of other nodes.
  const second = await openSession('worker1')
  await assert.rejects(openSession('worker1'))
  second.terminate()
  await eventually('a place to be free', async () => {
    ;(await openSession('worker1')).terminate()
    return true
  })
})

test('a worker that sends pings or fragments loses its connection', async (t) => {
  const { address } = await listen(t)
  const attacker = new Attacker(address, node({ role: 'worker' }))
  const sockets = await Promise.all([1, 2, 3].map(() => attacker.open('/session')))
  sockets[0]?.ping()
  sockets[1]?.pong()
  for (let sent = 0; sent < 10; sent++) sockets[2]?.send('', { fin: false })
  assert.equal(attacker.held, 3)
  await eventually('the connections to end', () => attacker.held === 0)
})

test('pipelined and chunked calls get no response', async (t) => {
  const { address } = await listen(t)
  const attacker = new Attacker(address, node({ role: 'worker' }))
  const head = 'POST /call/other HTTP/1.1\r\nHost: a\r\n'
  const call = `${head}Content-Length: 1\r\n\r\n1`
  for (const text of [call + call, `${head}Transfer-Encoding: chunked\r\n\r\n1\r\n1\r\n0\r\n\r\n`]) {
    const socket = attacker.holdTls(text)
    const responded = new Promise((resolve) => socket.once('data', resolve))
    assert.equal(await Promise.race([closed(socket), responded]), undefined)
  }
})

test('only managers may make heavy calls, and a worker waits after many calls', async (t) => {
  const waits: number[] = []
  const frozen: IoEnv = {
    ...env,
    monotonicMs: () => 0,
    after: (ms, fn) => {
      waits.push(ms)
      return env.after(0, fn)
    },
  }
  const { address } = await listen(t, node(aManager), undefined, frozen)
  const call = (role: NodeRole, args: unknown) =>
    callNode(env, address, 'other', args, { tls: clientTlsOptions(node({ role })), timeoutMs: 20_000 })
  const heavy = Array.from({ length: 2000 }, () => 0)
  await call('manager', heavy)
  await assert.rejects(call('worker', heavy), /too many values/)
  // Each call costs 12 ms. The burst allows 500 ms, and the longest wait of 4 seconds adds 200 ms.
  const large = () => call('worker', 'x'.repeat(200_000))
  for (let made = 0; made < 40; made++) await large()
  assert.equal(waits.length, 0)
  for (let made = 0; made < 18; made++) await large()
  assert.equal(waits.length, 16)
  await assert.rejects(large(), /too many calls/)
})

test('a connection counts as that of a node only if the node belongs to the swarm', async (t) => {
  const proven = t.mock.method(ConnectionCounter.prototype, 'proven')
  const { address } = await listen(t)
  for (const nodeId of ['gone', 'known'])
    await callNode(env, address, 'other', {}, { tls: clientTlsOptions(node({ nodeId })) })
  assert.deepEqual(
    proven.mock.calls.map((call) => call.arguments[1].nodeId),
    ['known'],
  )
})

test('a client refuses a response that is too long, and a server that it cannot verify', async (t) => {
  const { address } = await listen(t)
  const options = { tls: clientTlsOptions(node({})), timeoutMs }
  const call = (maxResponseBytes: number) =>
    callNode(env, address, 'other', {}, { ...options, maxResponseBytes })
  const { length } = '{"result":"node1"}'
  assert.deepEqual(await call(length), { result: 'node1', localAddress: '127.0.0.1' })
  await assert.rejects(call(length - 1), { code: 'Internal' })
  const verify = () => assert.fail('somebody else')
  await assert.rejects(openSocket(env, address, '/session', { ...options, verify }), /somebody else/)
})
