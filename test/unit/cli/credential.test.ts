import assert from 'node:assert/strict'
import { once } from 'node:events'
import { createServer, type AddressInfo } from 'node:net'
import { test } from 'node:test'
import { probe } from '../../../src/cli/users/credential.js'

test('the probe of a new credential waits for a port that is still closed', async (t) => {
  const server = createServer((socket) => socket.resume().end('no TLS here'))
  t.after(() => server.close())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  await once(server.close(), 'close')
  const failure = probe({ host: `tcp://127.0.0.1:${port}`, ca: '', certificate: '', key: '' })
  // The probe's timers are on the same event loop, so load cannot make this one too late.
  const opening = setTimeout(() => server.listen(port, '127.0.0.1'), 150)
  t.after(() => clearTimeout(opening))
  assert.match((await failure) ?? '', /SSL routines/)
})
