import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'

test('a program that was copied out of its package says so, instead of searching forever', (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skep-copy-'))
  t.after(() => rmSync(directory, { recursive: true }))
  copyFileSync(new URL('../../../src/env/package-version.js', import.meta.url), join(directory, 'copy.mjs'))
  const args = ['-e', "import('./copy.mjs').then((copy) => copy.packageVersion())"]
  const { stderr } = spawnSync(process.execPath, args, { cwd: directory, encoding: 'utf8', timeout: 30_000 })
  assert.match(stderr, /copied out of Skep's package/)
})
