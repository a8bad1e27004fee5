import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { once } from 'node:events'
import { test } from 'node:test'
import { listensHere } from '../../../../src/worker/executor/dockerd/gateway-network.js'
import { DaemonProcess } from '../../../lib/cluster/daemon-process.js'
import { eventually } from '../../../lib/eventually.js'
import { needs } from '../../../lib/needs.js'

test('an engine in another network namespace is recognised', { skip: needs('netns') }, async () => {
  const dir = mkdtempSync(join(tmpdir(), 'skep-place-'))
  const [here, there] = [join(dir, 'here.sock'), join(dir, 'there.sock')]
  const server = createServer().listen(here)
  await once(server, 'listening')
  const script = `require('net').createServer().listen('${there}')`
  const other = new DaemonProcess('listener', 'unshare', ['--net', process.execPath, '-e', script])
  try {
    await eventually('the other listener', () => existsSync(there))
    assert.deepEqual([await listensHere(here), await listensHere(there)], [true, false])
  } finally {
    other.signal('SIGKILL')
    await other.exit()
    server.close()
    rmSync(dir, { recursive: true, force: true })
  }
})
