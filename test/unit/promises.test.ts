import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { readTestFiles, selectTests } from '../lib/runner/tiers.js'
import { proofs } from '../e2e/docs/promises/proofs.js'

/** The cells of Skep's column that admit a lack, and so promise nothing. */
const admissions = [
  'No',
  '**Version 0.1.0, not released yet.** Tested in a lab, on Debian. Trials still find faults',
]

/** The cells of Skep's column, without the targets of their links. */
const cells = [...readFileSync('README.md', 'utf8').matchAll(/^\|.*\| (.+) \|$/gm)]
  .slice(1)
  .map(([, cell = '']) => cell.replaceAll(/\[(.*?)\]\(.*?\)/g, '$1'))
const proved = proofs.flatMap(({ promises }) => promises)

test("each promise in the README's table has a test on real hosts", () => {
  const longestFirst = proved.toSorted((a, b) => b.length - a.length)
  const unproved = cells
    .filter((cell) => !admissions.includes(cell))
    .map((cell) => longestFirst.reduce((rest, promise) => rest.replace(promise, ''), cell))
    .filter((rest) => /\w/.test(rest.replaceAll(/\band\b/g, '')))
  assert.deepEqual(unproved, [], 'add a test to test/e2e/docs/promises/proofs.ts')
})

test('the README still makes each promise that a test proves', () => {
  assert.deepEqual(
    proved.filter((promise) => !cells.some((cell) => cell.includes(promise))),
    [],
  )
})

test('the gate runs the promises and the tutorial', () => {
  const gate = ['e2e/docs/promises/promises.test.ts', 'e2e/docs/tutorial.test.ts']
  const found = selectTests(readTestFiles(), 'system', gate).map(({ path }) => path)
  assert.deepEqual(found.toSorted(), gate.toSorted())
})
