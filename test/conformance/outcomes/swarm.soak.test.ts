import { describe } from 'node:test'
import { seeds } from '../../sim/seeds.js'
import { generateRound } from './round.js'
import { testRound } from './suite.js'

describe("new scenes against Docker's swarm", { concurrency: 2 }, () => {
  for (const seed of seeds(1, 2)) testRound(generateRound('swarm', seed, 10))
})
