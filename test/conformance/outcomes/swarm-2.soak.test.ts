import { firstSeed } from '../../sim/seeds.js'
import { generateRound } from './round.js'
import { testRound } from './suite.js'

testRound(generateRound('swarm', firstSeed + 1, 10))
