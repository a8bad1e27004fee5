import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { Progress } from '../../lib/runner/progress.js'
import { runFiles, type RunOptions } from '../../lib/runner/run-files.js'

const directory = mkdtempSync(join(tmpdir(), 'skep-run-'))
after(() => rmSync(directory, { recursive: true }))

const pool = { least: 2, most: 2, hasSpareTime: () => Promise.resolve(false) }

async function verdicts(
  sources: Readonly<Record<string, string>>,
  { isBatch = false, ...options }: Partial<RunOptions> & { readonly isBatch?: boolean } = {},
): Promise<string[]> {
  // Node.js refuses to run test files from a test file.
  delete process.env['NODE_TEST_CONTEXT']
  const imports =
    "import { after, before, beforeEach, mock, suite, test } from 'node:test'\nconst fail = () => { throw Error() }\n"
  for (const [name, source] of Object.entries(sources)) writeFileSync(join(directory, name), imports + source)
  const paths = Object.keys(sources)
  const batches = isBatch ? [{ name: 'batch', paths }] : paths.map((name) => ({ name, paths: [name] }))
  const lines: string[] = []
  for await (const { data, verdict } of runFiles(batches, { root: directory, pool, ...options }))
    if (verdict !== undefined && data !== undefined && 'name' in data) lines.push(`${data.name}: ${verdict}`)
  return lines
}

test('each test counts once, and a todo test must fail', async () => {
  const source = `
    suite('suite', () => {
      test('good', () => {})
      test('bad', fail)
    })
    test('unmet', { skip: 'why', todo: 'why' }, fail)
    test('parent', (t) => t.test('open', { todo: 'why' }, fail))
    test('slow', { todo: 'why', timeout: 1 }, () => new Promise((done) => setTimeout(done, 50)))
    test('fixed', { todo: 'why' }, () => {})`
  assert.deepEqual(await verdicts({ 'kinds.mjs': source }), [
    'good: passed',
    'bad: failed',
    'unmet: skipped',
    'open: known fault',
    'parent: passed',
    'slow: failed',
    'fixed: failed',
  ])
})

test('a crash and a failed hook count, and a known fault does not fail its file', async () => {
  const sources = {
    'crash.mjs': 'fail()',
    'hook.mjs': "suite('hook', () => before(fail))",
    'open.mjs': "suite('suite', () => test('open', { todo: 'why' }, fail))",
  }
  assert.deepEqual(await verdicts(sources), ['crash.mjs: failed', 'hook: failed', 'open: known fault'])
})

test('a known fault does not hide a crash of its file', async () => {
  const source = "test('open', { todo: 'why' }, fail); test('late', () => void setTimeout(fail, 100))"
  assert.deepEqual(await verdicts({ 'late.mjs': source }), [
    'open: known fault',
    'late: passed',
    'late.mjs: failed',
  ])
})

test('a file that calls process.exit(0) fails, alone and in a batch', async () => {
  const sources = {
    'in-test.mjs': "test('exits', () => process.exit(0))",
    'on-load.mjs': 'process.exit()',
  }
  assert.deepEqual(await verdicts(sources), ['in-test.mjs: failed', 'on-load.mjs: failed'])
  assert.deepEqual(await verdicts(sources, { isBatch: true }), ['batch: failed'])
})

test('in a batch, the hooks, timers, mocks and failures of a file do not reach the next one', async () => {
  const sources = {
    'first.mjs': `
      await import('node:fs')
      beforeEach(() => void (globalThis.isOpen = true))
      after(() => void setTimeout(() => (globalThis.isOpen = false), 200))
      mock.method(Math, 'cbrt', fail)
      test('good', () => isOpen || fail())
      test('bad', fail)`,
    'crash.mjs': 'fail()',
    'last.mjs': "Math.cbrt(8); test('clean', () => isOpen && fail()); test('open', { todo: 'why' }, fail)",
  }
  assert.deepEqual(await verdicts(sources, { isBatch: true }), [
    'good: passed',
    'bad: failed',
    'crash.mjs: failed',
    'clean: passed',
    'open: known fault',
  ])
})

test('in a batch, an uncaught error fails the run, and does not leave its test waiting', async () => {
  const waits = 'const timer = setInterval(() => {}, 1000); t.after(() => clearInterval(timer))'
  for (const crash of ['setImmediate(fail)', 'void Promise.reject(Error())']) {
    const sources = {
      'first.mjs': "test('good', () => {})",
      'uncaught.mjs': `test('waits', (t) => new Promise(() => { ${waits}; ${crash} }))`,
    }
    assert.match(String(await verdicts(sources, { isBatch: true })), /^good: passed,\w+: failed$/)
  }
})

test('a file that hangs is ended, and fails', async () => {
  const sources = { 'busy.mjs': 'for (;;);', 'idle.mjs': 'setInterval(() => {}, 1000)' }
  assert.deepEqual(await verdicts(sources, { limitMs: 500 }), ['busy.mjs: failed', 'idle.mjs: failed'])
})

test('a terminal shows the failures, what a crashed file printed, and one line that counts', async () => {
  const sources = {
    'mixed.mjs': "test('good', () => {}); test('bad', fail)",
    'dies.mjs': "throw Error('no such module')",
    'late.mjs': "test('ends', () => void setTimeout(() => { throw Error('too late') }, 100))",
    'killed.mjs': "process.kill(process.pid, 'SIGKILL')",
  }
  let screen = ''
  const progress = new Progress([{ name: 'all', paths: Object.keys(sources) }], (text) => (screen += text))
  await verdicts(sources, { observer: progress })
  progress.draw(3, 80)
  assert.match(screen, /✖ mixed\.mjs: bad\nError\n +at /)
  assert.match(screen, /✖ dies\.mjs\n[^✖]*Error: no such module/)
  assert.match(screen, /✖ late\.mjs\n[^✖]*Error: too late/)
  assert.match(screen, /✖ killed\.mjs\nThe process was killed by SIGKILL/)
  assert.doesNotMatch(screen, /good/)
  assert.match(screen, /3 s {2}4\/4 files {2}2 passed, 4 failed *$/)
})
