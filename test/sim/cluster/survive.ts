import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { playSeeds } from '../../lib/runner/seed-workers.js'
import type { Outcome } from './simulation.js'

const script = new URL('seed-worker.js', import.meta.url)
const spareSeeds = 20

/**
 * Plays seeds, and fails if one breaks a rule. A simulation in which nothing happens finds nothing, so it plays more
 * seeds until each of `events` has occurred.
 */
export async function surviveSeeds(
  t: TestContext,
  first: number,
  seeds: number,
  events: readonly string[] = [],
): Promise<readonly Outcome[]> {
  const options = { enough: { seeds, events } }
  const outcomes = (await playSeeds(script, first, seeds + spareSeeds, options)) as readonly Outcome[]
  const failures = outcomes.flatMap(({ seed, failure }) =>
    failure === undefined ? [] : `seed ${seed}: ${failure}`,
  )
  assert.deepEqual(failures, [], 'to see the trace of a seed, run: npm run simulate -- SEED')
  const totals: Record<string, number> = {}
  for (const [name, count] of outcomes.flatMap(({ counts }) => Object.entries(counts)))
    totals[name] = (totals[name] ?? 0) + count
  t.diagnostic(JSON.stringify({ first, seeds: outcomes.length, ...totals }))
  assert.deepEqual(
    events.filter((name) => totals[name] === undefined),
    [],
  )
  return outcomes
}
