import assert from 'node:assert/strict'
import { createSocket, type Socket } from 'node:dgram'
import { once } from 'node:events'
import { test, type TestContext } from 'node:test'
import { decode, encode } from 'dns-packet'
import { takeDatagrams } from '../../src/worker/dataplane/dns/server/datagrams.js'
import { DnsForwarder } from '../../src/worker/dataplane/dns/server/forwarder.js'
import { getResponseCode, rcode, readQuery } from '../../src/worker/dataplane/dns/server/messages.js'
import { eventually } from '../lib/eventually.js'
import { needs } from '../lib/needs.js'
import { enterOwnNetwork } from '../lib/runner/own-network.js'
import { SimulatedEnv } from '../lib/fakes/simulated-env.js'

// Uses a separate network namespace, so that other tests cannot take ports that these tests have closed.
if (needs('netns') === false) enterOwnNetwork(import.meta.url)

async function bound(): Promise<Socket> {
  const socket = createSocket('udp4').bind(0, '127.0.0.1')
  await once(socket, 'listening')
  return socket
}

/** Starts a resolver that echoes each query as its response, and ignores queries for the name `silent`. */
async function resolver(): Promise<Socket> {
  const socket = await bound()
  return socket.on('message', (message, { port, address }) => {
    if (!message.includes('silent')) socket.send(message.fill(0x81, 2, 3), port, address)
  })
}

async function start(t: TestContext, isReusable = true) {
  const env = new SimulatedEnv()
  const upstream = { socket: await resolver(), dials: 0 }
  const forwarder = new DnsForwarder(env, 'sandbox', async () => {
    upstream.dials++
    const { address, port } = upstream.socket.address()
    return { body: { address, port, isLast: true, isReusable }, socket: await bound() }
  })
  t.after(() => {
    forwarder.close()
    upstream.socket.close()
  })
  const ask = async (id: number, name: string) => {
    const message = encode({ id, questions: [{ type: 'A', name }] })
    const query = readQuery(message)
    assert.ok(query !== undefined && !Buffer.isBuffer(query))
    const response = await new Promise<Buffer>((reply) => forwarder.forward('udp', query, message, reply))
    return getResponseCode(response) === rcode.noError ? decode(response).questions?.[0]?.name : 'failed'
  }
  assert.equal(await ask(1, 'first'), 'first')
  return { env, upstream, forwarder, ask }
}

test('queries to the engine share one socket, unless their IDs collide', async (t) => {
  const { env, upstream, ask } = await start(t)
  env.advance(60_000)
  assert.deepEqual(await Promise.all([ask(1, 'a'), ask(2, 'b'), ask(3, 'c')]), ['a', 'b', 'c'])
  assert.equal(upstream.dials, 1)
  assert.deepEqual(await Promise.all([ask(1, 'a'), ask(1, 'b')]), ['a', 'b'])
  assert.equal(upstream.dials, 2)
})

test('each query to another server has a new socket, so that nobody can guess its port', async (t) => {
  const { upstream, ask } = await start(t, false)
  await ask(2, 'a')
  assert.equal(upstream.dials, 2)
})

test('a socket is not reused after the container’s networks change', async (t) => {
  const { upstream, forwarder, ask } = await start(t)
  forwarder.forgetUpstream()
  const early = ask(2, 'early')
  forwarder.forgetUpstream()
  await early
  await ask(3, 'late')
  assert.equal(upstream.dials, 3)
})

test('no query fails when the engine’s resolver moves to another port', async (t) => {
  const { upstream, ask } = await start(t)
  const former = upstream.socket
  upstream.socket = await resolver()
  former.close()
  assert.equal(await ask(2, 'a'), 'a')
})

test('a query without a response fails in time, and the next one has a new socket', async (t) => {
  const { env, upstream, ask } = await start(t)
  await ask(2, 'a')
  env.advance(5000)
  let result: string | undefined
  void ask(3, 'silent').then((name) => (result = name))
  await env.advanceAsync(12_999)
  assert.equal(result, undefined)
  env.advance(1)
  assert.equal(await eventually('the failure', () => result), 'failed')
  await ask(4, 'b')
  assert.equal(upstream.dials, 2)
})

test('reading a socket continues after an error', async (t) => {
  const [socket, closed] = [await bound(), await bound()]
  const [own, peer] = [socket.address(), closed.address()]
  socket.connect(peer.port, peer.address)
  await once(socket, 'connect')
  closed.close()
  const seen: string[] = []
  const datagrams = takeDatagrams(socket, {
    message: (message) => seen.push(message.toString()),
    error: () => seen.push('error'),
  })
  t.after(() => datagrams.close())

  datagrams.send(Buffer.from('lost'))
  await eventually('the error', () => seen.length === 1)
  const reopened = createSocket('udp4').bind(peer.port, peer.address)
  t.after(() => reopened.close())
  reopened.send('hello', own.port, own.address)
  await eventually('the message', () => seen.length === 2)
  assert.deepEqual(seen, ['error', 'hello'])
})

test('a late response goes to the client that asked, not to the last one', async (t) => {
  const [socket, first, last] = [await bound(), await bound(), await bound()]
  const { port, address } = socket.address()
  const echoes: (() => void)[] = []
  const datagrams = takeDatagrams(socket, {
    message: (message, reply) => echoes.push(() => reply(message)),
    error: () => assert.fail('no error was expected'),
  })
  t.after(() => {
    for (const one of [datagrams, first, last]) one.close()
  })
  first.send('first', port, address)
  last.send('last', port, address)
  await eventually('both messages', () => echoes.length === 2)
  for (const echo of echoes) echo()
  assert.equal(String((await once(last, 'message'))[0]), 'last')
})
