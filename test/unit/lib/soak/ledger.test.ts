import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { readTestFiles, selectTests } from '../../../lib/runner/tiers.js'
import { formatLedger, ledgerPath, objectionTo, parseLedger } from '../../../lib/soak/ledger.js'
import { pagePath, withDates } from '../../../lib/soak/tested-page.js'
import { aRow, ledgerOf } from './rows.js'

test('the ledger keeps its rows, except those of deleted files', () => {
  const rows = [aRow('a.test.ts', { commit: 'abcdef01-dirty' }), aRow('b.test.ts', { result: 'failed' })]
  const text = formatLedger(ledgerOf(aRow('gone.test.ts'), ...rows), [
    'b.test.ts',
    'new.test.ts',
    'a.test.ts',
  ])
  assert.deepEqual([...parseLedger(text).values()], rows)
  assert.throws(() => parseLedger(`${text}<<<<<<< HEAD\n`), /malformed line: <<<<<<< HEAD/)
  assert.throws(() => parseLedger(text.replace('-03-', '-13-')), /malformed date/)
  assert.throws(() => parseLedger(text.replace('a.test', 'b.test')), /several rows for b\.test\.ts/)
})

test('a release needs a row that is green, recent and of the same code', () => {
  const after = (days: number) => Date.parse(aRow('a').date) + days * 86_400_000
  const same = () => true
  assert.equal(objectionTo(aRow('a'), after(14), same), undefined)
  assert.equal(objectionTo(aRow('a'), after(15), same), 'last ran 15 days ago')
  assert.equal(objectionTo(aRow('a'), after(-2), same), 'has a date in the future (2026-03-01T12:00Z)')
  assert.equal(
    objectionTo(aRow('a'), after(0), () => false),
    'last ran on other code (0123abcd)',
  )
  assert.equal(objectionTo(aRow('a', { result: 'failed' }), after(0), same), 'failed on 0123abcd with seed 7')
  assert.equal(objectionTo(undefined, after(0), same), 'has never run')
})

test('a claim gets the date of its oldest test, and shows a failure', () => {
  const ledger = ledgerOf(
    aRow('x/old.test.ts'),
    aRow('x/young.test.ts', { date: '2026-03-05T00:00Z' }),
    aRow('red.test.ts', { result: 'failed' }),
  )
  const long = [...ledger.keys(), 'new.test.ts']
  const dateFor = (tests: string) =>
    withDates(`| What | With | ${tests} | May |`, ledger, { long, all: [...long, 'gate.test.ts'] }).split(
      ' | ',
    )[3]
  assert.deepEqual(
    ['`x`', '`x/young`, `gate`', '`x`, `red`', '`x`, `new`', '`gate`', 'by hand'].map(dateFor),
    ['2026-03-01 |', '2026-03-05 |', '**Failed** on 2026-03-01 |', 'No record |', 'Each commit |', 'May |'],
  )
  assert.throws(() => dateFor('`x/you`'), /names the test x\/you, which does not exist/)
})

test(`${pagePath} has the dates of the ledger`, () => {
  const tests = readTestFiles()
  const paths = {
    all: tests.map(({ path }) => path),
    long: selectTests(tests, 'soak').map(({ path }) => path),
  }
  const page = readFileSync(pagePath, 'utf8')
  const ledger = parseLedger(readFileSync(ledgerPath, 'utf8'))
  assert.equal(page, withDates(page, ledger, paths), 'run "npm run soak -- --minutes 0"')
})
