import { test } from 'node:test'
import { firstSeed, seedCount } from '../seeds.js'
import { runHistory } from './history.js'
import { runUpdates } from './updates.js'

const seeds = seedCount(40, 400)

/** Plays `count` seeds. Rejects with the first failure, which names its seed. */
async function playAll(count: number, play: (seed: number) => Promise<void>): Promise<void> {
  for (let seed = firstSeed; seed < firstSeed + count; seed++) await play(seed)
}

const from = `from seed ${firstSeed}`

test(`${seeds} random histories converge to their specs, and no desired state goes back, ${from}`, async () => {
  await playAll(seeds, (seed) => runHistory(seed, false))
})

test(`random histories with the real allocator and scheduler converge to their specs, ${from}`, async () => {
  await playAll(Math.ceil(seeds / 10), (seed) => runHistory(seed, true))
})

test(`random updates and drains keep as many replicas running as their settings require, ${from}`, async () => {
  await playAll(Math.ceil(seeds / 4), runUpdates)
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
