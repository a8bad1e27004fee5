import { test } from 'node:test'
import { firstSeed, seedCount } from '../seeds.js'
import { firstCsiSeed } from './simulation.js'
import { surviveSeeds } from './survive.js'

test('random histories never publish a single-writer volume on two nodes', async (t) => {
  const first = firstSeed < firstCsiSeed ? firstCsiSeed + firstSeed : firstSeed
  await surviveSeeds(t, first, seedCount(2, 10), ['starts with a cluster volume', 'detached cluster volumes'])
})
