// `npm run simulate -- [FIRST [COUNT]]`: plays seeds of the cluster simulation. For one seed, it prints the trace.
import { availableParallelism } from 'node:os'
import { playSeeds } from '../../lib/runner/seed-workers.js'
import type { Outcome } from './simulation.js'

const [first = 1, count = 1] = process.argv.slice(2).map(Number)
const script = new URL('seed-worker.js', import.meta.url)
const options = { printsTrace: count === 1 }
const outcomes = (await playSeeds(
  script,
  first,
  count,
  options,
  availableParallelism(),
)) as readonly Outcome[]
const failed = outcomes.filter(({ failure }) => failure !== undefined).sort((a, b) => a.seed - b.seed)
for (const { seed, failure = '' } of failed)
  console.log(`seed ${seed}: ${count === 1 ? failure : failure.split('\n')[0]}`)
const minutes = outcomes.reduce((sum, { simulatedMs }) => sum + simulatedMs, 0) / 60_000
console.log(
  `${count - failed.length} seeds passed, ${failed.length} failed, in ${minutes.toFixed(0)} simulated minutes`,
)
process.exitCode = failed.length === 0 ? 0 : 1
