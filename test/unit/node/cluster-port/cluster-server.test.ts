import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { createServer } from 'node:http'
import { connect, type AddressInfo, type Socket } from 'node:net'
import { test, type TestContext } from 'node:test'
import { setImmediate } from 'node:timers/promises'
import { connect as connectTls } from 'node:tls'
import {
  clientTlsOptions,
  KeyReadWriter,
  lenientTlsOptions,
  peerIdentity,
  type NodeCredentials,
  type NodeIdentity,
  type NodeRole,
} from '../../../../src/ca/index.js'
import type { IoEnv } from '../../../../src/env/io.js'
import {
  callPath,
  connectForCalls,
  managerPeer,
  type ConnectOptions,
} from '../../../../src/node/cluster-port/connect.js'
import {
  ClusterServer,
  type ClusterRoutes,
  type SocketRoute,
} from '../../../../src/node/cluster-port/cluster-server.js'
import {
  ConnectionCounter,
  type ConnectionLimits,
} from '../../../../src/node/cluster-port/connection-limits.js'
import { openSocket } from '../../../../src/node/cluster-port/open-socket.js'
import { CloseCode } from '../../../../src/wire/index.js'
import { SwarmError } from '../../../../src/model/errors.js'
import { tryToListen } from '../../../../src/node/cluster-port/listen.js'
import { bind } from '../../../../src/node/cluster-port/bind.js'
import { dialMember } from '../../../../src/node/raft-store/raft-dial.js'
import { formatHostPort, type HostPort } from '../../../../src/node/cluster-port/addresses.js'
import { encodeMemberContext } from '../../../../src/raft/index.js'
import { askForRoot } from '../../../../src/node/membership/certificates.js'
import { ManagerClient } from '../../../../src/node/membership/manager-client.js'
import { Attacker, closed } from '../../../lib/attacks/attacker.js'
import { eventually } from '../../../lib/eventually.js'
import { findProgram } from '../../../lib/needs.js'
import { aManager, newNode, newRoot, temporaryDirectory } from '../../ca/helpers.js'
import { realEnv as env } from '../../../lib/cluster/real-env.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { CallClient, handle, type CallContext, type Origin } from '../../../../src/wire/rpc/index.js'
import { callBytes, callPreface, looseCall } from '../../../lib/fakes/calls.js'

// OpenSSL compares dates with the machine's clock.
const root = newRoot(env)
const node = (fields: Partial<NodeIdentity> & { readonly expiryMs?: number }) => newNode(env, root, fields)
/** A busy machine must not cause a timeout. */
const timeoutMs = 60_000
/** An environment whose clock stands still, so that a call with a fixed timeout cannot time out. */
const stillEnv = () => new SimulatedEnv(1, { startMs: env.nowMs() })
const expired = { expiryMs: -60_000 }

function callNode(
  address: HostPort,
  name: string,
  request: unknown,
  options: ConnectOptions & { origin?: Origin },
) {
  return new CallClient(env).to(managerPeer(env, address, options)).call(looseCall(name), request, options)
}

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
  const whoCalls = (_args: unknown, { caller }: CallContext) => caller.identity?.nodeId ?? 'nobody'
  const routes: ClusterRoutes = {
    sockets: new Map([
      ['/plain', route({})],
      ['/raft', route({ acceptsExpired: true })],
      ['/session', stays],
    ]),
    calls: [
      handle(looseCall('next', { acceptsExpired: true }), whoCalls),
      handle(looseCall('other'), whoCalls),
      handle(looseCall('role'), (_request, { caller }) => caller.identity?.role),
    ],
    getRole: ({ nodeId, role }) => (nodeId === 'gone' ? undefined : role),
  }
  const server = new ClusterServer(clock, aManager.clusterId, own, routes, limits)
  t.after(() => server.close())
  const address = await server.listen({ host: '127.0.0.1', port: 0 })
  const open = async (path: string, credentials: NodeCredentials) => {
    const socket = await openSocket(env, address, path, {
      tls: clientTlsOptions(credentials),
      timeoutMs,
    })
    socket.terminate()
    return 'open'
  }
  const call = (name: string, credentials: NodeCredentials) =>
    callNode(address, name, {}, { tls: clientTlsOptions(credentials) })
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
    calls: [],
    getRole: () => role,
  })
  t.after(() => server.close())
  const { port } = await server.listen({ host: '127.0.0.1', port: 0 })
  const tls = clientTlsOptions(node({ nodeId: 'demoted' }))
  const open = (path: string) => openSocket(env, { host: '127.0.0.1', port }, path, { tls, timeoutMs })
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
      timeoutMs,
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
  assert.equal(await callWith((identity) => identity?.nodeId === aManager.nodeId), 'worker1')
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
      timeoutMs,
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

test('only managers may make heavy calls, and a worker waits after many calls', async (t) => {
  const waits: number[] = []
  const frozen: IoEnv = {
    ...env,
    monotonicMs: () => 0,
    after: (ms, fn) => {
      if (ms >= 20_000) return env.after(ms, fn)
      waits.push(ms)
      return env.after(0, fn)
    },
  }
  const { address } = await listen(t, node(aManager), undefined, frozen)
  const call = (role: NodeRole, args: unknown) =>
    callNode(address, 'other', args, { tls: clientTlsOptions(node({ role })) })
  const heavy = Array.from({ length: 2000 }, () => 0)
  await call('manager', heavy)
  await assert.rejects(call('worker', heavy), /malformed request/)
  waits.length = 0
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
    await callNode(address, 'other', {}, { tls: clientTlsOptions(node({ nodeId })) })
  assert.deepEqual(
    proven.mock.calls.map((call) => call.arguments[1].nodeId),
    ['known'],
  )
})

test('a manager may forward the call of any node, and a worker only its own', async (t) => {
  const { address } = await listen(t)
  const forward = async (sender: Partial<NodeIdentity>, nodeId?: string) => {
    const options = {
      tls: clientTlsOptions(node(sender)),
      origin: { ...(nodeId !== undefined && { identity: { ...aManager, nodeId } }), remoteAddress: '' },
    }
    return callNode(address, 'other', {}, options)
  }
  const worker = { nodeId: 'w', role: 'worker' } as const
  assert.deepEqual(
    await Promise.all([forward({}, 'w'), forward({}, 'gone'), forward({}), forward(worker, 'w')]),
    ['w', 'nobody', 'nobody', 'w'],
  )
  await assert.rejects(forward(worker, 'other'), { code: 'PermissionDenied' })
  await assert.rejects(forward(worker), { code: 'PermissionDenied' })
  const claim = { identity: { ...aManager, nodeId: 'w' }, remoteAddress: '' }
  assert.equal(
    await callNode(address, 'role', {}, { tls: clientTlsOptions(node(worker)), origin: claim }),
    'worker',
  )
  // A former manager gets an error that lets its caller try another manager.
  await assert.rejects(forward({ nodeId: 'gone' }, 'w'), { code: 'Unavailable', message: /only managers/ })
})

test('only a node can make a second call on a connection, and unknown requests are refused', async (t) => {
  const { address, open, call } = await listen(t)
  const twoCalls = Buffer.concat([callPreface(), callBytes('other', '1'), callBytes('other', '2')])
  for (const [nodeId, replies] of [
    ['node1', /"node1".*"node1"/s],
    ['gone', /^.{5}"nobody"$/s],
  ] as const) {
    const socket = new Attacker(address, node({ nodeId })).holdTls(twoCalls)
    let received = ''
    socket.on('data', (chunk) => (received += String(chunk)).split('node1').length === 3 && socket.destroy())
    await closed(socket)
    assert.match(received, replies)
  }
  const plain = new Attacker(address, node({})).holdTls('GET /call HTTP/1.1\r\nHost: a\r\n\r\n')
  assert.match(String(await once(plain, 'data')), /^HTTP.1.1 404 .*Connection: close/s)
  await assert.rejects(open('/unknown', node({})), /refuses this node: 404/)
  await assert.rejects(call('unknown', node({})), { code: 'Unimplemented' })
})

test('a removed node loses its connection for calls', async (t) => {
  let role: NodeRole | undefined = 'manager'
  const calls = [handle(looseCall('other'), () => null)]
  const server = new ClusterServer(env, aManager.clusterId, node(aManager), {
    sockets: new Map(),
    calls,
    getRole: () => role,
  })
  t.after(() => server.close())
  const address = await server.listen({ host: '127.0.0.1', port: 0 })
  const tls = clientTlsOptions(node({ nodeId: 'removed' }))
  const socket = await connectForCalls(env, address, callPath, { tls }, new AbortController().signal)
  socket.write(callBytes('other', '1'))
  await once(socket, 'data')
  role = undefined
  server.recheck(new Set(['removed']))
  await eventually('the connection to close', () => socket.destroyed)
})

test('a client refuses a server that it cannot verify', async (t) => {
  const { address } = await listen(t)
  const options = { tls: clientTlsOptions(node({})), timeoutMs, verify: () => assert.fail('somebody else') }
  await assert.rejects(openSocket(env, address, '/session', options), /somebody else/)
})

test("a port without TLS is reported with Go's error text", async (t) => {
  const server = createServer().listen(0, '127.0.0.1')
  t.after(() => server.close())
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  await assert.rejects(callNode({ host: '127.0.0.1', port }, 'root-ca', {}, { tls: {} }), {
    code: 'Unavailable',
    message: /handshake failed: tls: first record does not look like a TLS handshake"$/,
  })
})

test('a port that is in use is reported, and port 0 is replaced by the bound one', async (t) => {
  const { address } = await listen(t)
  await assert.rejects(tryToListen(env.network, address), /could not listen on 127.0.0.1:\d+ .*EADDRINUSE/)
  const routes = { sockets: new Map(), calls: [], getRole: () => undefined }
  for (const advertisedPort of [0, 4000]) {
    const server = new ClusterServer(env, aManager.clusterId, node({}), routes)
    t.after(() => server.close())
    const bound = await bind(server, { listenAddr: '127.0.0.1:0', advertiseAddr: `name:${advertisedPort}` })
    const { port } = bound.listen
    assert.deepEqual(bound.state, {
      listenAddr: `127.0.0.1:${port}`,
      advertiseAddr: `name:${advertisedPort || port}`,
    })
    for (const wrong of [{ listenAddr: 'a:b' }, { advertiseAddr: 'a:b' }])
      await assert.rejects(bind(server, { ...bound.state, ...wrong }), /no usable addresses/)
  }
})

test('a Raft connection opens only to the manager or witness that the member names', async (t) => {
  const dial = async (server: Partial<NodeIdentity>, addr?: string) => {
    const { address } = await listen(t, node(server))
    const keys = await KeyReadWriter.create(env.files, temporaryDirectory(t), node({ nodeId: 'dialer' }))
    const context = encodeMemberContext({ nodeId: 'node1', addr: addr ?? formatHostPort(address) })
    const connection = await dialMember(stillEnv(), keys)({ id: 'm1', kind: 'voter', context })
    connection.close(1000, '')
  }
  await dial({ role: 'witness' })
  await assert.rejects(dial({ nodeId: 'another' }), /ALTNAME_INVALID/)
  await assert.rejects(dial({ role: 'worker' }), /another node answers/)
  await assert.rejects(dial({}, 'a:b'), /member m1 has no usable address/)
})

/** Starts a cluster port whose call `name` has this handler. */
async function responding(t: TestContext, name: string, handler: () => Promise<unknown>, own = node({})) {
  const calls = [handle(looseCall(name), handler)]
  const server = new ClusterServer(env, aManager.clusterId, own, {
    sockets: new Map(),
    calls,
    getRole: ({ role }) => role,
  })
  t.after(() => server.close())
  return server.listen({ host: '127.0.0.1', port: 0 })
}

test('a malformed root is refused, and a failed handler reveals nothing', async (t) => {
  for (const result of [null, 'text', {}, { rootPem: 7 }]) {
    const address = await responding(t, 'root-ca', () => Promise.resolve(result))
    await assert.rejects(askForRoot(stillEnv(), address), /its reply to root-ca is malformed/)
  }
  const address = await responding(t, 'root-ca', () => Promise.reject(new Error('secret')))
  await assert.rejects(askForRoot(stillEnv(), address), { code: 'Internal', message: /its log says why/ })
})

test('a node asks a manager with an expired certificate for its own only if it knows that manager', async (t) => {
  const keys = await KeyReadWriter.create(
    env.files,
    temporaryDirectory(t),
    node({ nodeId: 'w', role: 'worker' }),
  )
  const cases = [
    [{}, 'other', /reached/],
    [expired, 'node1', /reached/],
    [expired, 'other', /does not know it as a manager/],
  ] as const
  for (const [fields, nodeId, text] of cases) {
    const reached = () => Promise.reject(new SwarmError('NotFound', 'reached'))
    const addr = formatHostPort(await responding(t, 'certificate', reached, node(fields)))
    const managers = [nodeId, 'third'].map((id) => ({ nodeId: id, addr }))
    const client = new ManagerClient(stillEnv(), keys, managers, () => assert.fail())
    await assert.rejects(client.requestCertificate(''), text)
  }
  await assert.rejects(
    new ManagerClient(env, keys, [], () => assert.fail()).dialSession(1),
    /no manager is known/,
  )
})
