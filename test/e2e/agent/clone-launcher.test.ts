import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { cpSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'

test('bin/skep asks for a build, and then passes all flags to the program', (t) => {
  const clone = mkdtempSync(join(tmpdir(), 'skep-clone-'))
  t.after(() => rmSync(clone, { recursive: true }))
  cpSync('bin', join(clone, 'bin'), { recursive: true })
  const run = () =>
    spawnSync(join(clone, 'bin/skep'), ['deploy', '--env-file', 'missing'], { encoding: 'utf8' })

  const unbuilt = run()
  assert.equal(unbuilt.status, 1)
  assert.match(unbuilt.stderr, /^skep is not built yet: run "npm ci"/)

  mkdirSync(join(clone, 'dist/bin'), { recursive: true })
  writeFileSync(join(clone, 'dist/bin/skep.js'), 'console.log(...process.argv.slice(2))')
  assert.equal(run().stdout, 'deploy --env-file missing\n')
})
