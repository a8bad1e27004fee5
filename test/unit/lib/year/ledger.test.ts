import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Ledger, parseEntries } from '../../../e2e/data/year/ledger.js'

/** Acknowledges entries such as `1 a,2 a`. */
function write(ledger: Ledger, entries: string, host = 1): Ledger {
  for (const entry of parseEntries(entries.replaceAll(',', '\n'))) ledger.acknowledge({ ...entry, host })
  return ledger
}

const ledgerOf = (entries: string) => write(new Ledger('db'), entries)
const holding = (entries: string) => () => Promise.resolve(parseEntries(entries.replaceAll(',', '\n')))

test('writers may follow each other, and acknowledgements may be late or missing', async () => {
  const ledger = ledgerOf('1 a,4 b,2 a')
  ledger.check()
  await ledger.compare(holding('1 a,2 a,3 a,4 b,5 b'))
})

test('a start on empty or older data fails the check', () => {
  assert.throws(() => ledgerOf('1 a,2 a,1 b').check(), /wrong data/)
  assert.throws(() => ledgerOf('1 a,2 a,3 a,3 b').check(), /wrong data/)
})

test('two writers on the same files fail the check', () => {
  assert.throws(() => ledgerOf('1 a,2 b,3 a').check(), /two writers/)
})

test('the data must have every acknowledged entry, and no gap', async () => {
  await assert.rejects(ledgerOf('1 a,2 a').compare(holding('1 a')), /lacks entry 2/)
  await assert.rejects(ledgerOf('1 a,2 a').compare(holding('1 a,2 b')), /lacks entry 2/)
  await assert.rejects(ledgerOf('1 a').compare(holding('1 a,3 a')), /entry 3 in place 2/)
})

test('after a loss, a writer may start only when the user has accepted it, and only on what is left', async () => {
  const silent = ledgerOf('1 a,2 a')
  silent.lose(1)
  assert.throws(() => write(silent, '3 b').acceptLoss(), /started silently/)

  const accepted = ledgerOf('1 a,2 a')
  accepted.lose(1)
  accepted.acceptLoss()
  write(accepted, '3 a,2 b').check()
  await accepted.compare(holding('1 a,2 b'))
  assert.throws(() => write(accepted, '1 c').check(), /wrong data/)
})
