import assert from 'node:assert/strict'
import { test } from 'node:test'
import { firstSeed, seedCount } from '../seeds.js'
import { faults } from './faults.js'
import { obstacles } from './planned-stops.js'
import { firstCsiSeed } from './simulation.js'
import { surviveSeeds } from './survive.js'

const soakSeeds = 24
const seeds = seedCount(4, soakSeeds)
const events = [
  'acknowledged writes',
  'starts of the database',
  'planned stops',
  'pruned volumes',
  'second writers',
  'discoveries',
  'measured tasks',
  'repeated deployments',
  'neglected swarms',
  // All of these together need more seeds than the gate has time for.
  ...(seeds < soakSeeds ? [] : ['cron runs', ...Object.keys(faults), ...Object.keys(obstacles)]),
]

test('random histories break no invariant, and every swarm converges', async (t) => {
  // `cluster-volumes.test.ts` plays the higher seeds.
  const outcomes = await surviveSeeds(t, firstSeed % firstCsiSeed, seeds, events)

  await t.test('one seed gives one trace, also in another thread and after other seeds', async (t) => {
    const last = outcomes.at(-1) ?? assert.fail('no outcome')
    const [alone] = await surviveSeeds(t, last.seed, 1)
    assert.equal(alone?.traceHash, last.traceHash)
    assert.equal(new Set(outcomes.map(({ traceHash }) => traceHash)).size, outcomes.length)
  })
})
