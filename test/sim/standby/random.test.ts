import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seeds } from '../seeds.js'
import { StandbySimulation } from './simulation.js'

const played = seeds(10, 2000)
const lostCommit = /a standby that is behind|lacks an acknowledged commit|two primaries acknowledge/

test(`no standby that is behind is promoted, and no two primaries acknowledge (${played.length} seeds from ${played[0]})`, async (t) => {
  const totals = { acknowledged: 0, promotions: 0 }
  for (const seed of played) {
    const simulation = new StandbySimulation(seed)
    await simulation
      .run()
      .catch((cause: unknown) => assert.fail(new Error(`seed ${seed} has failed`, { cause })))
    totals.acknowledged += simulation.counts.acknowledged
    totals.promotions += simulation.counts.promotions
  }
  assert.ok(totals.promotions > 0)
  t.diagnostic(`${totals.acknowledged} commits were acknowledged, across ${totals.promotions} promotions`)
})

test('it fails if the primary goes on alone before Raft has stored that', async () => {
  await assert.rejects(async () => {
    for (let seed = 1; seed <= 500; seed++) await new StandbySimulation(seed, { goesAloneFirst: true }).run()
  }, lostCommit)
})

test('it fails if a recovered swarm trusts its old state', async () => {
  await assert.rejects(async () => {
    for (let seed = 1; seed <= 500; seed++) await new StandbySimulation(seed, { trustsOldState: true }).run()
  }, lostCommit)
})
