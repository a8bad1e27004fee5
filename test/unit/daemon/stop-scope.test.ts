import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { stopScope } from '../../../src/daemon/systemd.js'

test('a daemon knows whether its containers or its host stop with it', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skep-path-'))
  t.after(() => rmSync(directory, { recursive: true }))
  process.env['PATH'] = directory
  const systemIs = (state: string) =>
    writeFileSync(join(directory, 'systemctl'), `#!/bin/sh\necho ${state}\nexit 1\n`, { mode: 0o755 })

  assert.equal(await stopScope(undefined), 'daemon', 'without systemd')
  systemIs('degraded')
  assert.equal(await stopScope({ hasLiveRestore: () => true }), 'daemon')
  assert.equal(await stopScope({ hasLiveRestore: () => false }), 'engine')
  systemIs('stopping')
  assert.equal(await stopScope(undefined), 'host')
})
