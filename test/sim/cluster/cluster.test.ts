import assert from 'node:assert/strict'
import { test } from 'node:test'
import { playSeeds } from '../../lib/seed-workers.js'
import { firstSeed, seedCount } from '../seeds.js'
import { faults } from './faults.js'
import { obstacles } from './planned-stops.js'
import { firstCsiSeed, type Outcome } from './simulation.js'

const script = new URL('seed-worker.js', import.meta.url)
/** This many seeds in a row reach each fault and each obstacle, wherever they start. */
const enoughForAll = 24
const seeds = seedCount(4, enoughForAll)

async function play(first: number, count: number): Promise<readonly Outcome[]> {
  return (await playSeeds(script, first, count)) as readonly Outcome[]
}

// `cluster-volumes.test.ts` plays the higher seeds.
const played = play(firstSeed % firstCsiSeed, seeds)

test(`${seeds} seeds break no invariant, and every swarm converges`, async (t) => {
  const outcomes = await played
  const failures = outcomes.flatMap(({ seed, failure }) =>
    failure === undefined ? [] : `seed ${seed}: ${failure}`,
  )
  assert.deepEqual(failures, [], 'to see the trace of a seed, run: npm run simulate -- SEED')
  const totals: Record<string, number> = {}
  for (const [name, count] of outcomes.flatMap(({ counts }) => Object.entries(counts)))
    totals[name] = (totals[name] ?? 0) + count
  t.diagnostic(JSON.stringify({ firstSeed, ...totals }))
  // A simulation in which nothing happens finds nothing.
  const expected = [
    'acknowledged writes',
    'starts of the database',
    'planned stops',
    'pruned volumes',
    'second writers',
    'measured tasks',
    'repeated deployments',
    'neglected swarms',
    ...(seeds < enoughForAll
      ? []
      : [...Object.keys(faults), ...Object.keys(obstacles), 'discoveries', 'cron runs']),
  ]
  assert.deepEqual(
    expected.filter((name) => totals[name] === undefined),
    [],
  )
})

test('one seed gives one trace, also in another thread and after other seeds', async () => {
  const outcomes = await played
  const last = outcomes.at(-1) ?? assert.fail('no outcome')
  const [alone] = await play(last.seed, 1)
  assert.equal(alone?.traceHash, last.traceHash)
  assert.equal(new Set(outcomes.map(({ traceHash }) => traceHash)).size, seeds)
})
