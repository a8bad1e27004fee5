import assert from 'node:assert/strict'
import { test } from 'node:test'
import { playSeeds } from '../../lib/runner/seed-workers.js'
import { firstSeed, seedCount } from '../seeds.js'
import { runHistory } from './history.js'
import type { Share } from './seed-worker.js'

const seeds = seedCount(40, 400)

/** Plays `count` seeds. Rejects with the first failure, which names its seed. */
async function playAll(kind: Share['kind'], count: number): Promise<void> {
  const played = await playSeeds(new URL('./seed-worker.js', import.meta.url), firstSeed, count, { kind })
  assert.equal(played.length, count)
}

const from = `from seed ${firstSeed}`

test(`${seeds} random histories converge to their specs, and no desired state goes back, ${from}`, async () => {
  await playAll('histories', seeds)
})

test(`random histories with the real allocator and scheduler converge to their specs, ${from}`, async () => {
  await playAll('real loops', Math.ceil(seeds / 10))
})

test(`random updates and drains keep as many replicas running as their settings require, ${from}`, async () => {
  await playAll('updates', Math.ceil(seeds / 4))
})

test('the seeds that once found a bug pass', async () => {
  await runHistory(288, false)
  await runHistory(72, true)
  await runHistory(377_018_799, false)
  await runHistory(233_659_517, false)
  await runHistory(842_989_460, false)
  await runHistory(228_835_420, false)
  await runHistory(174_445_839, false)
  await runHistory(206_821_391, false)
  await runHistory(70_133_307, false)
  await runHistory(240_060_307, false)
  await runHistory(414_660_003, true)
})
