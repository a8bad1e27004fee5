import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { connect, createServer, type AddressInfo } from 'node:net'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { openForwarding } from '../../../../src/worker/dataplane/ports/sockets.js'
import { eventually } from '../../../lib/eventually.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const host = '127.0.0.1'

test('a forwarded TCP client gets a response after it has closed its side', async (t) => {
  const container = createServer({ allowHalfOpen: true }, (socket) => {
    let request = ''
    socket.on('data', (data) => (request += data.toString())).on('end', () => socket.end(`got ${request}`))
  })
  await once(container.listen(0, host), 'listening')
  t.after(() => container.close())
  const to = { host, port: (container.address() as AddressInfo).port }
  const socket = await openForwarding(new SimulatedEnv(), { protocol: 'tcp', address: host, port: 0, to })
  t.after(() => socket.close())
  assert.equal(await text(connect(socket.port, host).end('hello')), 'got hello')
})

test('a forwarded UDP client keeps its source port until it has been idle for a minute', async (t) => {
  const env = new SimulatedEnv()
  const [container, client] = [createSocket('udp4').bind(0, host), createSocket('udp4')]
  container.on('message', (_, { port }) => container.send(String(port), port, host))
  await once(container, 'listening')
  const to = { host, port: container.address().port }
  const socket = await openForwarding(env, { protocol: 'udp', address: host, port: 0, to })
  t.after(() => [socket, container, client].forEach((one) => one.close()))
  const sourcePort = async () => {
    client.send('?', socket.port, host)
    return String((await once(client, 'message'))[0])
  }
  const first = await sourcePort()
  for (let round = 0; round < 2; round++) {
    env.advance(59_000)
    assert.equal(await sourcePort(), first)
  }
  env.advance(60_000)
  assert.equal(env.nextDueMs(), undefined)
  assert.match(await sourcePort(), /^\d+$/)
})

test("a container's reset reaches the forwarded TCP client", async (t) => {
  const container = createServer((socket) => socket.once('data', () => socket.resetAndDestroy()))
  await once(container.listen(0, host), 'listening')
  const to = { host, port: (container.address() as AddressInfo).port }
  const socket = await openForwarding(new SimulatedEnv(), { protocol: 'tcp', address: host, port: 0, to })
  t.after(() => [socket, container].forEach((one) => one.close()))
  const client = connect(socket.port, host)
  client.write('hello')
  await assert.rejects(text(client), /ECONNRESET/)
})

test('each UDP client is forwarded with its own state, which ends with the socket', async (t) => {
  const env = new SimulatedEnv()
  const container = createSocket('udp4').bind(0, host)
  const clients = [host, host].map((address) => createSocket('udp4').bind(0, address))
  t.after(() => [container, ...clients].forEach((one) => one.close()))
  await Promise.all([container, ...clients].map((one) => once(one, 'listening')))
  const to = { host, port: container.address().port }
  const socket = await openForwarding(env, { protocol: 'udp', address: host, port: 0, to })
  const received = new Map<number, string>()
  container.on('message', (message, { port }) => received.set(port, message.toString()))
  for (const [at, client] of clients.entries()) client.send(`${at}`, socket.port, host)
  await eventually('the datagrams', () => received.size >= 2)
  socket.close()
  assert.deepEqual([[...received.values()].toSorted(), env.nextDueMs()], [['0', '1'], undefined])
})
