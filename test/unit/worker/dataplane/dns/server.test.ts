import assert from 'node:assert/strict'
import { createSocket, type Socket as UdpSocket } from 'node:dgram'
import { once } from 'node:events'
import { connect, createServer, Socket, type AddressInfo, type Server } from 'node:net'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { test, type TestContext } from 'node:test'
import { decode, encode, streamDecode, streamEncode } from 'dns-packet'
import { splitIntoChunks } from '../../../../../src/env/chunks.js'
import { diffDns } from '../../../../../src/worker/dataplane/dns/change.js'
import { emptyDnsConfig, buildZone, type DnsSandbox } from '../../../../../src/worker/dataplane/dns/config.js'
import { takeDatagrams } from '../../../../../src/worker/dataplane/dns/server/datagrams.js'
import { DnsForwarder, type DialUpstream } from '../../../../../src/worker/dataplane/dns/server/forwarder.js'
import { getResponseCode, rcode, readQuery } from '../../../../../src/worker/dataplane/dns/server/messages.js'
import { DnsServer, serveUdp } from '../../../../../src/worker/dataplane/dns/server/server.js'
import { readFrames } from '../../../../../src/worker/dataplane/dns/server/tcp-frames.js'
import { eventually } from '../../../../lib/eventually.js'
import { endpoint, networkTable, service } from '../../../../lib/fakes/network-tables.js'
import { settle, SimulatedEnv } from '../../../../lib/fakes/simulated-env.js'

const question = (name: string) => ({
  type: 'query' as const,
  id: 7,
  questions: [{ type: 'A' as const, name }],
})
const noUpstream = () => Promise.reject(new Error('no upstream server'))
const portOf = (server: Server) => (server.address() as AddressInfo).port

async function listening(server = createServer()): Promise<Server> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return server
}

/** Serves a container whose network has the container `db` and the service `idle` without tasks. */
async function aServer(t: TestContext, dial: DialUpstream = noUpstream) {
  const env = new SimulatedEnv()
  const server = new DnsServer(env, dial)
  const many = Array.from({ length: 40 }, (_, at) => `10.0.2.${at}`)
  const table = networkTable(
    { id: 'net' },
    [endpoint('db', ['10.0.1.2']), endpoint('many', many)],
    [service('idle', [])],
  )
  const sandbox = {
    path: 's',
    taskId: undefined,
    networkIds: ['net'],
    addresses: [],
    hasEngineResolver: true,
    servers: [],
    isInternal: false,
  }
  server.change(diffDns(emptyDnsConfig, { zones: [buildZone(table)], sandboxes: [sandbox] }))
  const tcp = await listening()
  const [udp, client] = [createSocket('udp4').bind(0, '127.0.0.1'), createSocket('udp4')]
  await once(udp, 'listening')
  const { port } = udp.address()
  server.listen('s', tcp)
  server.listen('s', udp)
  t.after(() => {
    server.close('s')
    client.close()
  })
  const overUdp = async (name: string) => {
    client.send(encode(question(name)), port, '127.0.0.1')
    const [response] = (await once(client, 'message')) as [Buffer]
    return response
  }
  // The client closes its side at once, as `nc` does.
  const overTcp = (name: string) =>
    buffer(connect(portOf(tcp), '127.0.0.1').end(streamEncode(question(name))))
  return { env, server, sandbox, tcp, client, port, overUdp, overTcp }
}

test('the server responds over UDP and TCP, and only TCP carries a long response', async (t) => {
  const { overUdp, overTcp } = await aServer(t)
  assert.equal(decode(await overUdp('db')).answers?.length, 1)
  assert.equal(decode(await overUdp('many')).flag_tc, true)
  assert.equal(streamDecode(await overTcp('many')).answers?.length, 40)
  assert.equal(getResponseCode(await overUdp('idle')), rcode.nameError)
  assert.equal(getResponseCode(await overUdp('example.org')), rcode.serverFailure)
})

test('a query goes to the next upstream server if one is down or refuses it', async (t) => {
  const codes = [undefined, rcode.refused, rcode.serverFailure, rcode.nameError, rcode.noError]
  const { overTcp } = await aServer(t, async ({ index }) => {
    const body = { address: '', port: 0, isLast: index === codes.length - 1, isReusable: false }
    const flags = codes[index]
    if (flags === undefined) return { body }
    const response = streamEncode({ ...question('example.org'), type: 'response', flags })
    const upstream = await listening(
      createServer((socket) => socket.once('data', () => socket.end(response))),
    )
    t.after(() => upstream.close())
    return { body, socket: connect(portOf(upstream), '127.0.0.1') }
  })
  assert.equal(getResponseCode((await overTcp('example.org')).subarray(2)), rcode.nameError)
})

test('a TCP connection ends when it is idle, sends too long a query, or loses its container', async (t) => {
  const { env, server, tcp } = await aServer(t)
  const ends = [() => env.advance(8000), undefined, () => server.close('s')]
  for (const end of ends) {
    const socket = connect(portOf(tcp), '127.0.0.1')
      .on('error', () => undefined)
      .resume()
    await once(tcp, 'connection')
    if (end === undefined) socket.write(Buffer.of(0xff, 0xff))
    else end()
    await new Promise((resolve) => socket.once('close', resolve))
  }
})

test('a container gets one UDP socket at a time, and its queries beyond 1,024 are refused', async () => {
  const message = encode(question('example.org'))
  const query = readQuery(message)
  assert.ok(query !== undefined && !Buffer.isBuffer(query))
  for (const [transport, expected] of [
    ['udp', 1],
    ['tcp', 1024],
  ] as const) {
    let dials = 0
    const codes: number[] = []
    const forwarder = new DnsForwarder(new SimulatedEnv(), 's', () => new Promise(() => void dials++))
    for (let count = 0; count < 1025; count++)
      forwarder.forward(transport, query, message, (response) => codes.push(getResponseCode(response)))
    await settle()
    assert.deepEqual([dials, codes], [expected, [rcode.refused]])
  }
})

test("a change applies to the container's next query, and a missing zone fails service names at once", async (t) => {
  const dial = t.mock.fn(noUpstream)
  const { server, sandbox, overUdp } = await aServer(t, dial)
  const change = (rest: Partial<DnsSandbox>) =>
    server.change(diffDns(emptyDnsConfig, { zones: [], sandboxes: [{ ...sandbox, ...rest }] }))
  await overUdp('alias')
  assert.deepEqual(
    dial.mock.calls.map((call) => call.arguments),
    [[{ sandbox: 's', transport: 'udp', index: 0 }]],
  )
  change({ links: ['many:other', 'db:alias'], networkIds: ['missing', 'net'] })
  assert.equal(decode(await overUdp('alias')).answers?.length, 1)
  assert.deepEqual([getResponseCode(await overUdp('web')), dial.mock.callCount()], [rcode.serverFailure, 1])
  assert.equal(getResponseCode(await overUdp('idle')), rcode.nameError)
})

test('a malformed query gets an error, and a response gets nothing', async (t) => {
  const { client, port, tcp } = await aServer(t)
  const response = { ...question('db'), type: 'response' } as const
  for (const message of [encode(response), encode(question('db')).subarray(0, 14)])
    client.send(message, port, '127.0.0.1')
  assert.equal(getResponseCode((await once(client, 'message'))[0] as Buffer), rcode.formatError)
  const frames = Buffer.concat([streamEncode(response), streamEncode(question('db'))])
  assert.equal((await buffer(connect(portOf(tcp), '127.0.0.1').end(frames))).length, 0)
})

test('a TCP connection carries at most 128 queries, and leaves no timer behind', async (t) => {
  const { env, tcp, overTcp } = await aServer(t)
  const { length } = await overTcp('db')
  const queries = Buffer.concat(Array.from({ length: 130 }, () => streamEncode(question('db'))))
  assert.equal((await buffer(connect(portOf(tcp), '127.0.0.1').end(queries))).length, 128 * length)
  assert.equal(env.nextDueMs(), undefined)
})

test('each query restarts the idle timeout of its TCP connection', async (t) => {
  const { env, tcp } = await aServer(t)
  const socket = connect(portOf(tcp), '127.0.0.1')
  t.after(() => socket.destroy())
  await once(tcp, 'connection')
  env.advance(7000)
  socket.write(streamEncode(question('db')))
  await once(socket, 'data')
  assert.equal(env.nextDueMs(), 15_000)
})

test('TCP messages are reassembled from any chunks, up to the first that is too long', async () => {
  const bytes = Buffer.from('\0\x02ab\0\0\0\x03cde\0\x04long', 'latin1')
  for (const size of [1, 3, bytes.length]) {
    const chunks = splitIntoChunks([...bytes], size).map((chunk) => Buffer.from(chunk))
    const socket = Object.assign(new Socket(), {
      [Symbol.asyncIterator]: () => Readable.from(chunks)[Symbol.asyncIterator](),
    })
    const frames: string[] = []
    for await (const frame of readFrames(socket, 3)) frames.push(frame.toString())
    assert.deepEqual(frames, ['ab', '', 'cde'])
  }
})

async function aUdpSocket(): Promise<UdpSocket> {
  const socket = createSocket('udp4').bind(0, '127.0.0.1')
  await once(socket, 'listening')
  return socket
}

/** A UDP server that responds with the code that the name contains, such as `code-3`. It ignores the name `lost`. */
async function anUpstream(t: TestContext, isReusable = true) {
  const upstream = await aUdpSocket()
  t.after(() => upstream.close())
  const seen = { dials: 0, queries: 0 }
  upstream.on('message', (message, { port }) => {
    seen.queries++
    const { id = 0, questions = [] } = decode(message)
    const name = questions[0]?.name ?? ''
    if (name === 'lost') return
    const response = { type: 'response' as const, id, questions, flags: Number(name.split('-')[1] ?? 0) }
    // None of the first three datagrams is the response.
    const noise = [Buffer.of(0), message, encode({ ...response, id: id + 1000, flags: rcode.formatError })]
    for (const datagram of [...noise, encode(response)]) upstream.send(datagram, port, '127.0.0.1')
  })
  const dial: DialUpstream = async () => {
    seen.dials++
    const body = { address: '127.0.0.1', port: upstream.address().port, isLast: true, isReusable }
    return { body, socket: await aUdpSocket() }
  }
  return { seen, dial }
}

function aForwarder(t: TestContext, dial: DialUpstream) {
  const env = new SimulatedEnv()
  const forwarder = new DnsForwarder(env, 's', dial)
  t.after(() => forwarder.close())
  /** Resolves with the response's code. */
  const ask = (name: string, id = 7) =>
    new Promise<number>((resolve) => {
      const message = encode({ ...question(name), id })
      const query = readQuery(message)
      assert.ok(query !== undefined && !Buffer.isBuffer(query))
      forwarder.forward('udp', query, message, (response) => resolve(getResponseCode(response)))
    })
  return { env, forwarder, ask }
}

test('queries with different IDs share a reusable socket, until the upstream is forgotten or closed', async (t) => {
  const { seen, dial } = await anUpstream(t)
  const { env, forwarder, ask } = aForwarder(t, dial)
  assert.equal(await ask('a'), rcode.noError)
  const codes = await Promise.all([ask('code-0', 1), ask('code-3', 2), ask('code-5', 3)])
  assert.deepEqual([codes, seen.dials], [[rcode.noError, rcode.nameError, rcode.serverFailure], 1])
  assert.deepEqual([await Promise.all([ask('code-0', 1), ask('code-3', 1)]), seen.dials], [[0, 3], 2])
  await env.advanceAsync(60_000)
  await ask('a')
  assert.equal(seen.dials, 2)

  // The query in flight is sent again on a new socket, which the next one reuses.
  const inFlight = ask('code-3')
  forwarder.forgetUpstream()
  assert.deepEqual([await inFlight, await ask('a'), seen.dials], [rcode.nameError, rcode.noError, 3])
  forwarder.close()
  forwarder.forgetUpstream()
  assert.deepEqual([await ask('a'), await ask('a'), seen.dials, env.nextDueMs()], [0, 0, 5, undefined])
})

test('a socket is not reused if the monitor forbids it, or if it was requested before a change', async (t) => {
  for (const isReusable of [true, false]) {
    const { seen, dial } = await anUpstream(t, isReusable)
    const { forwarder, ask } = aForwarder(t, dial)
    const first = ask('a')
    if (isReusable) forwarder.forgetUpstream()
    assert.deepEqual([await first, await ask('a'), seen.dials], [0, 0, 2])
  }
})

test("the server drops a container's shared socket when the container changes", async (t) => {
  const { seen, dial } = await anUpstream(t)
  const { server, sandbox, overUdp } = await aServer(t, dial)
  for (const path of ['other', 'other', 's']) {
    server.change(diffDns(emptyDnsConfig, { zones: [], sandboxes: [{ ...sandbox, path }] }))
    await overUdp('example.org')
  }
  assert.equal(seen.dials, 2)
})

test('a query on the shared socket fails after 13 s, and the next one gets a new socket', async (t) => {
  const { seen, dial } = await anUpstream(t)
  const { env, ask } = aForwarder(t, dial)
  for (let count = 0; count < 2; count++) await ask('a')
  env.advance(5000)
  const codes: number[] = []
  void ask('lost').then((code) => codes.push(code))
  await env.advanceAsync(12_999)
  assert.equal(codes.length, 0)
  await env.advanceAsync(1)
  assert.deepEqual([codes, seen.dials], [[rcode.serverFailure], 1])
  assert.deepEqual([await ask('a'), seen.dials], [rcode.noError, 2])
})

test('a silent upstream server gets 2 s, and the last one 13 s', async (t) => {
  const { seen, dial } = await anUpstream(t)
  const { env, ask } = aForwarder(t, async (request) => {
    const dialed = await dial(request)
    return { ...dialed, body: { ...dialed.body, isLast: request.index === 1 } }
  })
  const code = ask('lost')
  for (const [at, dueMs] of [2000, 15_000].entries()) {
    await eventually('the query', () => seen.queries > at)
    assert.equal(env.nextDueMs(), dueMs)
    env.advance(dueMs - env.monotonicMs())
  }
  assert.deepEqual([await code, await ask('a'), seen.dials], [rcode.serverFailure, rcode.noError, 3])
})

test('an upstream port that is closed fails a query at once, also on the shared socket', async (t) => {
  const upstream = await aUdpSocket()
  const body = { address: '127.0.0.1', port: upstream.address().port, isLast: true, isReusable: true }
  upstream.once('message', (message, { port }) => {
    // A socket that is connected elsewhere keeps its port, but the kernel refuses other senders.
    upstream.send(encode({ ...decode(message), type: 'response' }), port, '127.0.0.1', () =>
      upstream.connect(9, '127.0.0.1'),
    )
  })
  t.after(() => upstream.close())
  const connected = once(upstream, 'connect')
  const { ask } = aForwarder(t, async () => ({ body, socket: await aUdpSocket() }))
  assert.equal(await ask('a'), rcode.noError)
  await connected
  assert.equal(await ask('a'), rcode.serverFailure)
})

test('queries that have ended do not count towards the limit', async (t) => {
  const { ask } = aForwarder(t, noUpstream)
  for (let count = 0; count < 1025; count++) assert.equal(await ask('a'), rcode.serverFailure)
})

for (const way of ['system calls', 'node:dgram']) {
  test(`a socket that uses ${way} sends and receives until it is closed`, async (t) => {
    const [socket, peer] = [await aUdpSocket(), await aUdpSocket()]
    t.after(() => peer.close())
    const { port } = socket.address()
    socket.connect(peer.address().port, '127.0.0.1')
    await once(socket, 'connect')
    // Hides the descriptor, as a later version of Node.js may do.
    const hiding = way === 'node:dgram' ? t.mock.method(Object, 'getOwnPropertySymbols', () => []) : undefined
    const received: string[] = []
    const datagrams = takeDatagrams(socket, {
      message: (message) => received.push(message.toString()),
      error: () => assert.fail('no error'),
    })
    hiding?.mock.restore()
    t.after(() => datagrams.close())
    datagrams.send(Buffer.from('hello'))
    assert.equal(String((await once(peer, 'message'))[0]), 'hello')
    const burst = Array.from({ length: 40 }, (_, at) => `${at}`)
    for (const text of burst) peer.send(text, port, '127.0.0.1')
    await eventually('the burst', () => received.length === burst.length)
    assert.deepEqual(received, burst)
    datagrams.close()
    datagrams.send(Buffer.from('dropped'))
  })
}

test('without its descriptor, a socket still replies to each sender', async (t) => {
  const [socket, peer] = [await aUdpSocket(), await aUdpSocket()]
  const hiding = t.mock.method(Object, 'getOwnPropertySymbols', () => [])
  const close = serveUdp(socket, (message, reply) => reply(Buffer.from(`got ${message.toString()}`)))
  hiding.mock.restore()
  t.after(() => [close(), peer.close()])
  peer.send('it', socket.address().port, '127.0.0.1')
  assert.equal(String((await once(peer, 'message'))[0]), 'got it')
})
