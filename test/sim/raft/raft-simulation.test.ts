import assert from 'node:assert/strict'
import { test } from 'node:test'
import { playSeeds } from '../../lib/seed-workers.js'
import { firstSeed, seedCount } from '../seeds.js'
import type { Oracle } from './oracle.js'
import { simulate } from './simulation.js'

const seeds = seedCount(320)

type Counts = Oracle['counts']

test(`${seeds} seeds: no Raft invariant is violated, and every cluster recovers`, async (t) => {
  const all = await playSeeds(new URL('./seed-worker.js', import.meta.url), firstSeed, seeds)
  assert.equal(all.length, seeds)
  const totals: Record<string, number> = {}
  for (const { counts } of all as readonly { readonly counts: Counts }[]) {
    for (const [name, count] of Object.entries(counts)) totals[name] = (totals[name] ?? 0) + count
  }
  t.diagnostic(JSON.stringify({ firstSeed, ...totals }))
  // Check that every kind of event occurred, because an idle simulation would pass too.
  if (seeds >= 100) {
    for (const [name, count] of Object.entries(totals)) assert.ok(count > seeds / 10, `${name}: ${count}`)
  }
})

test('the same seed gives the same trace, another seed another one', async () => {
  for (const options of [{ seed: 4242 }, { seed: 77, twoAndWitness: true }]) {
    const first = await simulate(options)
    const second = await simulate(options)
    const other = await simulate({ ...options, seed: options.seed + 1 })
    assert.equal(first.traceHash, second.traceHash)
    assert.notEqual(first.traceHash, other.traceHash)
  }
})
