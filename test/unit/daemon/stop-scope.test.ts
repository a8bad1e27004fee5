import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { findStopScope } from '../../../src/daemon/systemd.js'

test('a daemon knows whether its containers or its host stop with it', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skep-path-'))
  t.after(() => rmSync(directory, { recursive: true }))
  process.env['PATH'] = directory
  const systemIs = (state: string) =>
    writeFileSync(join(directory, 'systemctl'), `#!/bin/sh\necho ${state}\nexit 1\n`, { mode: 0o755 })

  assert.equal(await findStopScope(undefined), 'daemon', 'without systemd')
  systemIs('degraded')
  assert.equal(await findStopScope({ hasLiveRestore: () => true }), 'daemon')
  assert.equal(await findStopScope({ hasLiveRestore: () => false }), 'engine')
  systemIs('stopping')
  assert.equal(await findStopScope(undefined), 'host')
})
