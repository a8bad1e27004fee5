// Weakens one flush at a time in a copy of the compiled code. A `sync` by another process can hide a missing flush.
import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, suite, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { transformSync } from 'esbuild'
import { memoize } from '../../../src/env/memoize.js'
import { needs } from '../../lib/needs.js'
import { flushes } from './list.js'

suite('a test fails without each flush', { skip: needs('netns', 'conda') }, () => {
  const copy = mkdtempSync(join(tmpdir(), 'skep-weakened-'))
  before(() => {
    const cwd = fileURLToPath(new URL('../../..', import.meta.url))
    mkdirSync(join(copy, 'dist'))
    execFileSync('cp', ['-r', 'src', 'test', 'node_modules', join(copy, 'dist')], { cwd })
    for (const name of ['node_modules', 'package.json']) symlinkSync(resolve(name), join(copy, name))
  })
  after(() => rmSync(copy, { recursive: true }))

  /** Returns the report of one test, in TAP. */
  function run(testName: string): Promise<string> {
    const [file, name] = testName.split(': ')
    const { NODE_TEST_CONTEXT: _context, ...env } = process.env
    const args = [
      '--test-reporter=tap',
      `--test-name-pattern=^${name}`,
      join(copy, `dist/test/contract/flushes/${file}.test.js`),
    ]
    return text(spawn(process.execPath, args, { env, stdio: ['ignore', 'pipe', 'inherit'] }).stdout)
  }
  const runUnchanged = memoize(run)

  for (const [path, list] of Object.entries(flushes)) {
    for (const [code, testName, weakened = 'void 0'] of list) {
      test(`${path}: ${code.replace(/\s+/g, ' ')} → ${testName}`, async (t) => {
        assert.match(await runUnchanged(testName), /^# pass 1\n# fail 0$/m)
        const compiled = join(copy, 'dist/src', path.replace(/ts$/, 'js'))
        const original = readFileSync(compiled)
        t.after(() => writeFileSync(compiled, original))
        const source = readFileSync(join('src', path), 'utf8').replace(code, weakened)
        writeFileSync(compiled, transformSync(source, { loader: 'ts' }).code)
        const report = await run(testName)
        assert.match(report, /^# pass 0\n# fail 1$/m)
        assert.doesNotMatch(report, /ReferenceError|TypeError/)
        t.diagnostic(/error: (?:\|-\s+)?(.*)/.exec(report)?.[1] ?? '')
      })
    }
  }
})
