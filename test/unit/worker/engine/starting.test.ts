import assert from 'node:assert/strict'
import { chmodSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { installedEngine, startingEngine } from '../../../../src/worker/engine/starting.js'

/** Puts a fake `systemctl` into PATH. It prints `response` for `unit`, and reports all other units as inactive. */
function fakeSystemctl(t: TestContext, unit: string, response: string): void {
  const dir = mkdtempSync(join(tmpdir(), 'skep-systemctl-'))
  const path = join(dir, 'systemctl')
  writeFileSync(path, `#!/bin/sh\n[ "$3" = ${unit} ] && echo "${response}" || echo ActiveState=inactive\n`)
  chmodSync(path, 0o755)
  const before = process.env['PATH']
  process.env['PATH'] = `${dir}:${before ?? ''}`
  t.after(() => {
    process.env['PATH'] = before
    rmSync(dir, { recursive: true })
  })
}

test('skepd waits for an engine whose start systemd has queued', async (t) => {
  fakeSystemctl(t, 'docker.service', 'Job=42\nActiveState=inactive')
  assert.equal(await startingEngine(), '/var/run/docker.sock')
})

test('skepd waits for an engine that is starting', async (t) => {
  fakeSystemctl(t, 'podman.service', 'ActiveState=activating')
  assert.equal(await startingEngine(), '/run/podman/podman.sock')
})

test('skepd does not wait for an engine that is installed but disabled', async (t) => {
  fakeSystemctl(t, 'docker.service', 'ActiveState=inactive')
  assert.equal(await startingEngine(), undefined)
})

test('the installed engine is the one with a unit, or else Docker', async (t) => {
  fakeSystemctl(t, 'podman.service', 'LoadState=loaded\nActiveState=inactive')
  assert.equal(await installedEngine(), '/run/podman/podman.sock')
  await t.test('without a unit', async (t) => {
    fakeSystemctl(t, 'podman.service', 'LoadState=not-found')
    assert.equal(await installedEngine(), '/var/run/docker.sock')
  })
})
