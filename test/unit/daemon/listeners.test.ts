import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import { connect, Socket } from 'node:net'
import { test, type TestContext } from 'node:test'
import { connect as connectTls } from 'node:tls'
import { createRootCa } from '../../../src/ca/issue.js'
import type { TlsFiles } from '../../../src/daemon/config.js'
import { Listeners } from '../../../src/daemon/listeners.js'
import { readBody } from '../../../src/routes/http/body.js'
import { BrowserPolicy } from '../../../src/routes/http/browsers.js'
import { silentLog } from '../../../src/env/log.js'
import { systemEnv } from '../../../src/env/system.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'

const browserPolicy = new BrowserPolicy({
  hosts: [],
  isCertified: () => false,
  acceptsPrivateNames: false,
  origins: [],
})

/** Opens an API listener for `http`, and returns its address. */
async function listen(t: TestContext, http: Server, tls?: TlsFiles): Promise<{ port: number; host: string }> {
  const listeners = new Listeners(silentLog, http, browserPolicy, { tls })
  t.after(() => {
    listeners.close()
    http.close()
  })
  const address = await listeners.listen({ kind: 'tcp', host: '127.0.0.1', port: 0 })
  assert.ok(address.kind === 'tcp')
  return address
}

/** Sends `text` on a new connection, and returns everything received until the daemon closes it. */
async function responseTo(t: TestContext, http: Server, text: string, tls?: TlsFiles): Promise<string> {
  const socket = connect(await listen(t, http, tls))
  socket.write(text)
  let received = ''
  socket.on('data', (chunk: Buffer) => (received += chunk.toString())).on('error', () => undefined)
  await once(socket, 'close')
  return received
}

test('a stop also ends the connections that other servers have passed on', (t) => {
  const http = createServer()
  t.after(() => http.close())
  const listeners = new Listeners(silentLog, http, browserPolicy, {})
  const socket = new Socket()
  listeners.serve(socket, { name: 'local', from: 'the discovery socket' })
  listeners.close()
  assert.ok(socket.destroyed)
})

test('a TCP port warns if it cannot refuse containers', async (t) => {
  const warnings: string[] = []
  const log = { ...silentLog, warn: (_fields: object, message: string) => warnings.push(message) }
  const http = createServer()
  const listeners = new Listeners(log, http, browserPolicy, { cgroupRoots: [] })
  t.after(() => {
    listeners.close()
    http.close()
  })
  await listeners.listen({ kind: 'tcp', host: '127.0.0.1', port: 0 })
  // A system that cannot tell the owner of a connection warns about everyone.
  assert.match(warnings.join(), /lacks cgroup v2|everyone who reaches it/)
})

test('a request whose headers do not end times out', { timeout: 60_000 }, async (t) => {
  const http = createServer({ headersTimeout: 50, requestTimeout: 0, connectionsCheckingInterval: 10 })
  assert.match(await responseTo(t, http, 'GET /nodes HTTP/1.1\r\nHost:'), /^HTTP\/1.1 408 /)
})

test('a request whose body stops arriving times out', { timeout: 60_000 }, async (t) => {
  const env = new SimulatedEnv()
  let failure: unknown
  const http = createServer((request) => {
    readBody(env, request, 1000).catch((error: unknown) => (failure = error))
    env.advance(60_000)
  })
  const head = 'POST /configs/create HTTP/1.1\r\nHost: a\r\nContent-Length: 100\r\n\r\n'
  assert.equal(await responseTo(t, http, `${head}{"Name`), '')
  assert.match(String(failure), /the client did not finish its request/)
})

function newTlsFiles(): TlsFiles {
  // Use the real clock, because OpenSSL checks the certificate's dates against it.
  const { certPem, keyPem } = createRootCa(systemEnv(silentLog))
  return { cert: certPem, key: keyPem, clientCa: undefined }
}

test('plain HTTP on the TLS port gets the error of dockerd', { timeout: 60_000 }, async (t) => {
  assert.equal(
    await responseTo(t, createServer(), 'GET /_ping HTTP/1.1\r\nHost: a\r\n\r\n', newTlsFiles()),
    'HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n',
  )
})

test('TLS works on the same port', { timeout: 60_000 }, async (t) => {
  const tls = newTlsFiles()
  const http = createServer((request, response) => response.end(`you asked for ${request.url}`))
  const socket = connectTls({ ...(await listen(t, http, tls)), rejectUnauthorized: false })
  socket.end('GET /_ping HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n')
  let received = ''
  for await (const chunk of socket) received += String(chunk)
  assert.match(received, /^HTTP\/1.1 200 .*you asked for \/_ping/s)
})
