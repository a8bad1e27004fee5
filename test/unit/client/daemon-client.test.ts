import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { DaemonClient } from '../../../src/client/daemon-client.js'

test('a connection that closes, as that of a failed ssh does, gives a plain error', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'skep-client-'))
  const server = createServer((socket) => socket.once('data', () => socket.end()))
  t.after(() => server.close(() => rmSync(folder, { recursive: true })))
  await once(server.listen(join(folder, 'sock')), 'listening')
  await assert.rejects(
    new DaemonClient(`unix://${folder}/sock`, {}).json('GET', '/info'),
    /Cannot connect to the daemon at \S+: the connection ended without a response$/,
  )
})
