import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { findSurvivors } from '../../../src/cli/host/survivors.js'
import { DaemonClient } from '../../../src/client/daemon-client.js'

for (const [error, isGone] of [
  ['ssh: connect to host old port 22: Connection timed out', true],
  ['ssh: connect to host old port 22: No route to host', true],
  ['@ WARNING: REMOTE HOST IDENTIFICATION HAS CHANGED! @\nHost key verification failed.', true],
  ['Host key verification failed.', false],
  ['admin@old: Permission denied (publickey).', false],
  ['ssh: connect to host old port 22: Connection refused', false],
  ['ssh: Could not resolve hostname old: Name or service not known', false],
  ['dial unix /run/skep/skepd.sock: connect: no such file or directory', false],
] as const)
  test(`a rebuild ${isGone ? 'goes on' : 'asks'} after ${JSON.stringify(error)}`, async (t) => {
    const [directory, { PATH }] = [mkdtempSync(join(tmpdir(), 'skep-ssh-')), process.env]
    t.after(() => {
      process.env['PATH'] = PATH
      rmSync(directory, { recursive: true })
    })
    writeFileSync(join(directory, 'ssh'), `#!/bin/sh\necho '${error}' >&2\nexit 255\n`, { mode: 0o755 })
    process.env['PATH'] = directory
    const restored = new DaemonClient('unix:///restored.sock')
    t.mock.method(restored, 'read', async () => ({ Swarm: { NodeID: 'new', NodeAddr: '' } }))
    t.mock.method(console, 'error', () => undefined)
    const nodes = [{ id: 'old', destination: 'admin@old' }]
    // Before the installation, the address may lead to the new server, which has no skepd yet.
    assert.deepEqual(await findSurvivors(nodes), [])
    if (isGone) assert.deepEqual(await findSurvivors(nodes, restored), [])
    else await assert.rejects(findSurvivors(nodes, restored), /no terminal to ask on: shut admin@old down/)
  })
