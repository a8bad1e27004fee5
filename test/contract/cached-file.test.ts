import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { promisify } from 'node:util'

test('processes that want the same cached file build it once', async (t) => {
  const SKEP_TEST_CACHE = mkdtempSync(join(tmpdir(), 'skep-cache-'))
  t.after(() => rmSync(SKEP_TEST_CACHE, { recursive: true }))
  const script = `
    import { execFileSync } from 'node:child_process'
    import { cachedFile } from '${new URL('../lib/runner/cache.js', import.meta.url).href}'
    cachedFile('slow', [], (scratch) => {
      execFileSync('sh', ['-c', 'sleep 1; touch result'], { cwd: scratch })
      console.log('built')
      return scratch + '/result'
    })`
  const want = () =>
    promisify(execFile)(process.execPath, ['--input-type=module', '--eval', script], {
      env: { ...process.env, SKEP_TEST_CACHE },
    })
  const outputs = await Promise.all([want(), want(), want()])
  assert.equal(outputs.map(({ stdout }) => stdout).join(''), 'built\n')
})
