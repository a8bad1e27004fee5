import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type RequestListener } from 'node:http'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { connectionPair } from '../../../src/env/connection-pair.js'
import { limitRequests } from '../../../src/env/http-limits.js'

/** Connects a client in memory. @returns the client's end and the server's end. */
function connect(listener: RequestListener, allowHalfOpen = false) {
  const server = createServer(listener)
  limitRequests(server, { allowHalfOpen })
  const [client, accepted] = connectionPair()
  server.emit('connection', accepted)
  return { client, accepted }
}

const post = (header: string, body: string) => `POST / HTTP/1.1\r\nHost: x\r\n${header}\r\n\r\n${body}`

/** Starts to read only after the client has half-closed, and responds with the body's length. */
const lateReader: RequestListener = (request, response) =>
  void nextTurn()
    .then(() => text(request))
    .then(
      ({ length }) => nextTurn().then(() => response.end(`got ${length}`)),
      () => response.destroy(),
    )

test('a flood of tiny chunks is spread over many turns of the event loop', async () => {
  let chunks = 0
  const { client } = connect((request) => request.on('data', () => chunks++))
  client.write(post('Transfer-Encoding: chunked', '1\r\na\r\n'.repeat(100_000)))
  let mostPerTurn = 0
  for (let before = 0; before < 100_000; before = chunks) {
    await nextTurn()
    mostPerTurn = Math.max(mostPerTurn, chunks - before)
  }
  assert.ok(mostPerTurn < 15_000, `${mostPerTurn} chunks in one turn`)
})

test('a client that pipelines too many requests is disconnected', async () => {
  let started = 0
  const { client, accepted } = connect(() => started++)
  client.write(post('Content-Length: 0', '').repeat(10_000))
  await once(accepted, 'close')
  assert.equal(started, 16)
})

for (const bytes of [0, 20_000, 40_000, 300_000]) {
  test(`a client that half-closes after a body of ${bytes} bytes gets its response`, async () => {
    const { client } = connect(lateReader, true)
    client.end(post(`Content-Length: ${bytes}`, 'a'.repeat(bytes)))
    assert.match(await text(client), new RegExp(`^HTTP/1.1 200 [^]*got ${bytes}$`))
  })

  test(`a body that is cut off after ${bytes} bytes ends the connection`, async () => {
    const { client, accepted } = connect(lateReader, true)
    client.resume().end(post(`Content-Length: ${bytes + 1}`, 'a'.repeat(bytes)))
    await once(accepted, 'close')
  })
}

test('without allowHalfOpen, a half-close ends the connection at once', async () => {
  const { client } = connect(() => undefined)
  client.end(post('Content-Length: 0', ''))
  assert.equal(await text(client), '')
})
