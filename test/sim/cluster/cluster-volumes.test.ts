import assert from 'node:assert/strict'
import { test } from 'node:test'
import { playSeeds } from '../../lib/seed-workers.js'
import { firstSeed, seedCount } from '../seeds.js'
import { firstCsiSeed, type Outcome } from './simulation.js'

const seeds = seedCount(2, 10)

test(`${seeds} seeds never publish a single-writer volume on two nodes`, async (t) => {
  const script = new URL('seed-worker.js', import.meta.url)
  const first = firstSeed < firstCsiSeed ? firstCsiSeed + firstSeed : firstSeed
  const outcomes = (await playSeeds(script, first, seeds, {})) as readonly Outcome[]
  const failures = outcomes.flatMap(({ seed, failure }) => (failure ? `seed ${seed}: ${failure}` : []))
  assert.deepEqual(failures, [], 'to see the trace of a seed, run: npm run simulate -- SEED')
  for (const name of ['starts with a cluster volume', 'detached cluster volumes']) {
    const total = outcomes.reduce((sum, { counts }) => sum + (counts[name] ?? 0), 0)
    t.diagnostic(`${name}: ${total}`)
    assert.ok(total > 0, `no seed has ${name}`)
  }
})
