import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { decode, encode, streamEncode, type Packet } from 'dns-packet'
import { gatewayNetworkId } from '../../../../src/dataplane/local-endpoint.js'
import { NameServer } from '../../../../src/dataplane/names/server.js'
import { openSockets } from '../../../../src/dataplane/names/sockets.js'
import { readFrames, writeFrame } from '../../../../src/dataplane/names/tcp-frames.js'
import { silentLog } from '../../../../src/env/log.js'
import { systemEnv } from '../../../../src/env/system.js'
import { endpoint, networkTable, networkTables, service } from '../../../lib/network-tables.js'

const serverAddress = '127.0.5.1'
const containerAddress = '127.0.5.2'

/** A name server whose only container has the address 127.0.5.2, and a folder for its `resolv.conf`. */
async function startServer(t: TestContext, resolvers: readonly string[] = [], port = 0) {
  const folder = mkdtempSync(join(tmpdir(), 'skep-names-'))
  const resolvConf = join(folder, 'resolv.conf')
  const follow = (addresses: readonly string[]) =>
    writeFileSync(resolvConf, addresses.map((address) => `nameserver ${address}\n`).join(''))
  follow(resolvers)
  const server = new NameServer(systemEnv(silentLog), { address: serverAddress, port, resolvConf })
  t.after(() => {
    server.close()
    rmSync(folder, { recursive: true })
  })
  const tasks = Array.from({ length: 100 }, (_, i) =>
    endpoint(`task-${i}`, [`10.0.1.${i + 10}`], { serviceId: 'web' }),
  )
  const table = networkTable({ id: 'shop' }, tasks, [service('web', ['10.0.1.2'])])
  const common = { sandbox: 's', device: 'd', mac: '02:00:00:00:00:01' }
  server.update(networkTables([table]), [
    { ...common, id: '1', networkId: 'shop', addresses: ['10.0.1.10'] },
    { ...common, id: '2', networkId: gatewayNetworkId, addresses: [containerAddress] },
  ])
  await server.listen()
  assert.ok(server.port !== undefined)
  return { server, port: server.port, follow }
}

/** Another DNS server, which answers each question with `answer`. Undefined: it stays silent. */
async function startUpstream(t: TestContext, address: string, port: number, answer: Packet | undefined) {
  const { udp, tcp, port: actual } = await openSockets(address, port)
  const seen: string[] = []
  const handle = (message: Buffer, reply: (message: Buffer) => void) => {
    const { id, questions = [] } = decode(message)
    seen.push(questions[0]?.name ?? '')
    if (answer) reply(encode({ ...answer, type: 'response', id, questions }))
  }
  udp.on('message', (message, from) => handle(message, (reply) => udp.send(reply, from.port, from.address)))
  tcp.on('connection', (socket) =>
    readFrames(socket, (message) => handle(message, (reply) => writeFrame(socket, reply))),
  )
  t.after(() => {
    udp.close()
    tcp.close()
  })
  return { port: actual, seen }
}

async function askUdp(port: number, query: Packet | Buffer, from = containerAddress) {
  const socket = createSocket('udp4')
  socket.bind({ address: from })
  await once(socket, 'listening')
  socket.send(Buffer.isBuffer(query) ? query : encode(query), port, serverAddress)
  const [message] = (await once(socket, 'message')) as [Buffer]
  socket.close()
  return { ...decode(message), code: message.readUInt16BE(2) & 0xf, length: message.length }
}

async function askTcp(port: number, query: Packet) {
  const socket = connect({ port, host: serverAddress, localAddress: containerAddress })
  socket.write(streamEncode(query))
  const message = await new Promise<Buffer>((resolve) => readFrames(socket, resolve))
  socket.destroy()
  return { ...decode(message), length: message.length }
}

const question = (name: string): Packet => ({
  type: 'query',
  id: 7,
  flags: 0x100,
  questions: [{ type: 'A', name }],
})
const data = ({ answers = [] }: Packet) =>
  answers.map((record) => ('data' in record ? record.data : undefined))
const address = (data: string): Packet => ({ answers: [{ type: 'A', name: 'example.com', ttl: 60, data }] })

test('answers over UDP and TCP, and forbids caching', async (t) => {
  const { port } = await startServer(t)
  for (const reply of [await askUdp(port, question('web')), await askTcp(port, question('web'))]) {
    assert.equal(reply.id, 7)
    assert.deepEqual(
      reply.answers?.map((record) => 'ttl' in record && [record.ttl, record.data]),
      [[0, '10.0.1.2']],
    )
    assert.ok(reply.flag_ra && reply.flag_rd && !reply.flag_tc)
  }
})

test('a long answer is truncated over UDP and complete over TCP', async (t) => {
  const { port } = await startServer(t)
  const plain = await askUdp(port, question('tasks.web'))
  assert.ok(plain.flag_tc && plain.length <= 512 && plain.length > 480, `${plain.length}`)
  const extended = await askUdp(port, {
    ...question('tasks.web'),
    additionals: [
      {
        type: 'OPT',
        name: '.',
        udpPayloadSize: 1232,
        extendedRcode: 0,
        ednsVersion: 0,
        flags: 0,
        flag_do: false,
        options: [],
      },
    ],
  })
  assert.ok(extended.flag_tc && extended.length <= 1232 && extended.length > 1200, `${extended.length}`)
  assert.equal(extended.additionals?.[0]?.type, 'OPT')
  const whole = await askTcp(port, question('tasks.web'))
  assert.equal(new Set(data(whole)).size, 100)
  assert.equal(whole.flag_tc, false)
})

test('queries for unknown names go to the current DNS servers of the host', async (t) => {
  const first = await startUpstream(t, '127.0.5.3', 0, address('192.0.2.1'))
  await startUpstream(t, '127.0.5.4', first.port, address('192.0.2.2'))
  const { port, follow } = await startServer(t, ['127.0.5.3'], first.port)
  assert.equal(port, first.port)
  assert.deepEqual(data(await askUdp(port, question('example.com'))), ['192.0.2.1'])
  assert.deepEqual(data(await askTcp(port, question('example.com'))), ['192.0.2.1'])
  follow(['127.0.5.4'])
  while (data(await askUdp(port, question('example.com')))[0] !== '192.0.2.2') await new Promise(setImmediate)
})

test('if a server fails, the next one is asked, and after the last one the answer is SERVFAIL', async (t) => {
  const good = await startUpstream(t, '127.0.5.3', 0, address('192.0.2.1'))
  await startUpstream(t, '127.0.5.4', good.port, { flags: 2 })
  await startUpstream(t, '127.0.5.5', good.port, undefined)
  const { port, server } = await startServer(t, ['127.0.5.6', '127.0.5.4', '127.0.5.3'], good.port)
  assert.deepEqual(data(await askUdp(port, question('example.com'))), ['192.0.2.1'])
  const use = (dnsServers: readonly string[]) =>
    server.update(undefined, [
      {
        id: '2',
        networkId: gatewayNetworkId,
        sandbox: 's',
        device: 'd',
        mac: '',
        addresses: [containerAddress],
        dnsServers,
      },
    ])
  use(['127.0.5.5', '127.0.5.3'])
  assert.deepEqual(data(await askUdp(port, question('example.com'))), ['192.0.2.1'])
  use(['127.0.5.6', '127.0.5.4'])
  assert.equal((await askUdp(port, question('example.com'))).code, 2)
})

test('a query that comes back from another server does not loop', async (t) => {
  const { udp, tcp, port } = await openSockets('127.0.5.3', 0)
  t.after(() => {
    udp.close()
    tcp.close()
  })
  await startServer(t, ['127.0.5.3'], port)
  const relayed: Promise<void>[] = []
  udp.on('message', (message, from) => {
    const relay = async () => {
      const { code } = await askUdp(port, message)
      udp.send(encode({ ...question('example.com'), type: 'response', flags: code }), from.port, from.address)
    }
    if (relayed.length < 20) relayed.push(relay())
  })
  assert.equal((await askUdp(port, question('example.com'))).code, 2)
  await Promise.all(relayed)
  assert.ok(relayed.length <= 4, `relayed ${relayed.length} times`)
})

test('clients that are not containers of this node are refused', async (t) => {
  const { port } = await startServer(t)
  assert.equal((await askUdp(port, question('web'), '127.0.5.9')).code, 5)
})

test('malformed messages do no harm', async (t) => {
  const { port } = await startServer(t)
  const good = encode(question('web'))
  assert.equal((await askUdp(port, good.subarray(0, 15))).code, 1)
  const socket = createSocket('udp4')
  for (let length = 0; length < good.length; length++)
    socket.send(good.subarray(0, length), port, serverAddress)
  for (let at = 0; at < good.length; at++) {
    const broken = Buffer.from(good)
    broken[at] = 0xff
    socket.send(broken, port, serverAddress)
  }
  assert.deepEqual(data(await askUdp(port, question('web'))), ['10.0.1.2'])
  socket.close()
})

test('the server uses another port if a program of the host has the usual one', async (t) => {
  const other = createSocket('udp4').bind({ address: '0.0.0.0' })
  await once(other, 'listening')
  t.after(() => other.close())
  const { port } = await startServer(t, [], other.address().port)
  assert.notEqual(port, other.address().port)
  assert.deepEqual(data(await askUdp(port, question('web'))), ['10.0.1.2'])
})

test('listening fails until the address exists', async () => {
  const options = { address: '203.0.113.77', port: 0, resolvConf: '/etc/resolv.conf' }
  const server = new NameServer(systemEnv(silentLog), options)
  await assert.rejects(server.listen(), { code: 'EADDRNOTAVAIL' })
  assert.equal(server.port, undefined)
})
