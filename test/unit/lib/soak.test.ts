import assert from 'node:assert/strict'
import { readdirSync } from 'node:fs'
import { test } from 'node:test'
import { readTestFiles, selectTests } from '../../lib/runner/tiers.js'
import { areas, concerns } from '../../lib/soak/areas.js'
import { reasonToRun, type Row } from '../../lib/soak/ledger.js'

const file = 'e2e/backups/faults.soak.test.ts'
const passed: Row = { file, commit: '0123abcd', seed: 7, seconds: 60, result: 'passed' }
const reasonAfter = (...changes: string[]) => reasonToRun(passed, () => changes)

test('a result counts only if the test passed on an ancestor of HEAD', () => {
  const rows = [passed, undefined, { ...passed, result: 'failed' }, { ...passed, commit: undefined }] as const
  assert.deepEqual(
    rows.map((row) => reasonToRun(row, () => [])),
    [undefined, 'has not run yet', 'failed with seed 7', 'ran with uncommitted changes'],
  )
  assert.equal(
    reasonToRun(passed, () => undefined),
    'ran on 0123abcd, which is not an ancestor of HEAD',
  )
})

test('a test runs again after a change to its area, to its own file or to an npm package', () => {
  for (const path of ['src/features/backups/index.ts', `test/${file}`, 'package-lock.json'])
    assert.equal(reasonAfter('README.md', path), `ran before ${path} changed`)
})

test('a result outlasts changes to other areas, to helpers and to pages', () => {
  assert.equal(
    reasonAfter('src/raft/driver.ts', 'test/lib/needs.ts', 'src/features/backups/DESIGN.md'),
    undefined,
  )
})

test('a change to any file of src calls for some long tests, and each long test belongs to an area', () => {
  const sources = readdirSync('src', { recursive: true, encoding: 'utf8' }).filter((path) =>
    path.endsWith('.ts'),
  )
  const long = selectTests(readTestFiles(), 'soak').map(({ path }) => path)
  assert.deepEqual(
    sources.filter((path) => !long.some((one) => concerns(`src/${path}`, one))),
    [],
  )
  const starts = Object.values(areas).flatMap(({ code }) => code)
  assert.deepEqual(
    long.filter((one) => !starts.some((start) => concerns(start, one))),
    [],
  )
})
