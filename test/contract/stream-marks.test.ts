import assert from 'node:assert/strict'
import { once } from 'node:events'
import { connect, createServer, type Socket } from 'node:net'
import { test } from 'node:test'
import { markedClients } from '../../src/worker/dataplane/apply/connections.js'
import { hostKernel } from '../../src/worker/dataplane/apply/host-kernel.js'
import { streamMark, streamMarkRules } from '../../src/worker/dataplane/plan/stream-marks.js'
import { connections, destroySockets } from '../../src/worker/dataplane/ports/listening-sockets.js'
import { eventually } from '../lib/eventually.js'
import { needs } from '../lib/needs.js'
import { enterOwnNetwork } from '../lib/runner/own-network.js'

const skip = needs('nftables')
if (skip === false) enterOwnNetwork(import.meta.url)

const namespace = '/proc/self/ns/net'
const head = (type: string, padding = 0) =>
  `HTTP/1.1 200 OK\r\nA: ${'a'.repeat(padding)}\r\nContent-Type: ${type}\r\n\r\n`

test('the kernel tells streams from other responses, and ends them', { skip }, async (t) => {
  const rules = streamMarkRules.join('').replace('hook forward', 'hook input')
  await hostKernel.run('nft', ['-f', '-'], `table inet marks {\n${rules}}\n`)
  const server = createServer((socket) => socket.on('error', () => undefined).pipe(socket)).listen(80)
  t.after(() => server.close())
  async function echoing(...responses: readonly string[]): Promise<Socket> {
    const client = connect(80, '127.0.0.1')
    t.after(() => client.destroy())
    for (const response of responses) {
      client.write(response)
      await once(client, 'data')
    }
    return client
  }
  const events = [0, 1, 2, 3, 4, 5, 180].map((padding) => echoing(head('text/event-stream', padding)))
  const streams = await Promise.all([...events, echoing('HTTP/1.1 101 Switching Protocols\r\n\r\n', 'pong')])
  await echoing(head('application/octet-stream'), 'a body with text/event-stream in it')
  await echoing(head('text/event-stream'), head('text/html'))
  const marked = await markedClients(hostKernel, namespace, '127.0.0.1', streamMark)
  assert.deepEqual(marked, new Set(streams.map(({ localPort }) => `127.0.0.1:${localPort}`)))

  const accepted = () => connections(namespace).filter(({ port }) => port === 80)
  await eventually('the silence to count', () => accepted().every(({ peerSilentMs }) => peerSilentMs > 100))
  const doomed = accepted().filter(({ peerAddress, peerPort }) => marked.has(`${peerAddress}:${peerPort}`))
  destroySockets(namespace, [...doomed, ...doomed])
  await Promise.all(streams.map((client) => once(client, 'error')))
  assert.equal(accepted().length, 2)
})
