import assert from 'node:assert/strict'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { connect, createServer, type AddressInfo, type Server } from 'node:net'
import { buffer } from 'node:stream/consumers'
import { test, type TestContext } from 'node:test'
import { decode, encode, streamDecode, streamEncode } from 'dns-packet'
import { diffDns } from '../../../../../src/worker/dataplane/dns/change.js'
import { emptyDnsConfig, zoneOf } from '../../../../../src/worker/dataplane/dns/config.js'
import { DnsForwarder, type DialUpstream } from '../../../../../src/worker/dataplane/dns/server/forwarder.js'
import { codeOf, rcode, readQuery } from '../../../../../src/worker/dataplane/dns/server/messages.js'
import { DnsServer } from '../../../../../src/worker/dataplane/dns/server/server.js'
import { endpoint, networkTable, service } from '../../../../lib/network-tables.js'
import { settle, SimulatedEnv } from '../../../../lib/simulated-env.js'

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
  server.change(diffDns(emptyDnsConfig, { zones: [zoneOf(table)], sandboxes: [sandbox] }))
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
  return { env, server, tcp, overUdp, overTcp }
}

test('the server responds over UDP and TCP, and only TCP carries a long response', async (t) => {
  const { overUdp, overTcp } = await aServer(t)
  assert.equal(decode(await overUdp('db')).answers?.length, 1)
  assert.equal(decode(await overUdp('many')).flag_tc, true)
  assert.equal(streamDecode(await overTcp('many')).answers?.length, 40)
  assert.equal(codeOf(await overUdp('idle')), rcode.nameError)
  assert.equal(codeOf(await overUdp('example.org')), rcode.serverFailure)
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
  assert.equal(codeOf((await overTcp('example.org')).subarray(2)), rcode.nameError)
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
      forwarder.forward(transport, query, message, (response) => codes.push(codeOf(response)))
    await settle()
    assert.deepEqual([dials, codes], [expected, [rcode.refused]])
  }
})
