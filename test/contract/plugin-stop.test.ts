import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { NetworkPlugin } from '../../src/worker/dataplane/attach/plugin.js'
import { MemoryDataPath } from '../lib/fakes/memory-data-path.js'
import { SimulatedEnv } from '../lib/fakes/simulated-env.js'

test('the network plugin responds to its last request and stops, although Docker keeps its connections open', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skep-plugin-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const socketPath = join(directory, 'plugin.sock')
  const plugin = await NetworkPlugin.start({
    env: new SimulatedEnv(),
    dataPath: new MemoryDataPath(),
    recordsPath: join(directory, 'records'),
    socketPath,
  })
  const unused = text(connect(socketPath))
  const busy = connect(socketPath)
  busy.write(
    'POST /Plugin.Activate HTTP/1.1\r\nHost: skep\r\nContent-Length: 2\r\nExpect: 100-continue\r\n\r\n',
  )
  await once(busy, 'readable')
  const stopped = plugin.stop()
  busy.write('{}')
  assert.match(await text(busy), /NetworkDriver/)
  await Promise.all([stopped, unused])
})
