import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer as createHttpServer } from 'node:http'
import { createServer, type AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { awaitDaemon } from '../../../src/cli/deploy/timeout.js'
import { DaemonClient } from '../../../src/client/daemon-client.js'

test('a connection that closes, as that of a failed ssh does, gives a plain error', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skep-client-'))
  const server = createServer((socket) => socket.once('data', () => socket.end()))
  t.after(() => server.close(() => rmSync(directory, { recursive: true })))
  await once(server.listen(join(directory, 'sock')), 'listening')
  await assert.rejects(
    new DaemonClient(`unix://${directory}/sock`).json('GET', '/info'),
    /Cannot connect to the daemon at \S+: the connection ended without a response$/,
  )
})

/** Returns a port that never answers, and stops the clock. */
async function silentPort(t: TestContext) {
  const server = createServer((socket) => socket.on('error', () => undefined).resume())
  t.after(() => server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.mock.timers.enable({ apis: ['setTimeout'] })
  return { server, api: new DaemonClient(`tcp://127.0.0.1:${(server.address() as AddressInfo).port}`) }
}

test('a connection that does not come about fails after ten seconds, and names the firewall', async (t) => {
  const request = (await silentPort(t)).api.json('GET', '/info')
  t.mock.timers.tick(10_000)
  await assert.rejects(request, /no answer in 10 s.*firewall/)
})

test('requests over TCP share a connection, on which the time limit for connecting is over', async (t) => {
  const server = createHttpServer((request, response) => {
    t.mock.timers.tick(request.url === '/slow' ? 10_000 : 0)
    response.end(String(request.socket.remotePort))
  })
  t.after(() => server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.mock.timers.enable({ apis: ['setTimeout'] })
  const api = new DaemonClient(`tcp://127.0.0.1:${(server.address() as AddressInfo).port}`)
  assert.equal(await api.json('GET', '/first'), await api.json('GET', '/slow'))
})

test('--timeout ends the wait for a daemon that is connected but silent, and the wait is announced', async (t) => {
  const { server, api } = await silentPort(t)
  const waiting = awaitDaemon(api, 20_000)
  await new Promise((resolve) => server.once('connection', (socket) => socket.once('data', resolve)))
  const warnings = t.mock.method(console, 'error', () => undefined)
  t.mock.timers.tick(5000)
  assert.match(String(warnings.mock.calls[0]?.arguments[0]), /waiting for the daemon at tcp:/)
  t.mock.timers.tick(15_000)
  await assert.rejects(waiting, /has not responded in 20 s/)
})
