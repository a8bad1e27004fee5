import { test } from 'node:test'
import { runFor } from '../../lib/fakes/run-for.js'
import { seededRandom } from '../../lib/fakes/simulated-env.js'
import { seeds } from '../seeds.js'
import { DispatchHarness } from './harness.js'

/** Random work with connections that break or go silent, agents that die, and leaders that change. */
async function history(seed: number): Promise<void> {
  const cluster = new DispatchHarness(seed)
  const { env } = cluster
  await cluster.start(4)
  const clockRandom = seededRandom(seed + 1_000_000)
  for (let step = 0; step < 120; step++) {
    // By an hour at most, to either side.
    if (clockRandom() < 0.1) env.stepClock(Math.round((2 * clockRandom() - 1) * 3_600_000))
    const node = cluster.nodes[env.randomInt(cluster.nodes.length)]
    const what = env.randomInt(100)
    if (what < 35) cluster.createTask()
    else if (what < 75) cluster.advanceTask()
    else if (what < 83) node?.link?.cut()
    else if (what < 87) node?.link?.freeze()
    else if (what < 95 && node !== undefined) {
      cluster.kill(node)
      cluster.boot(node)
    } else if (what < 97) await cluster.changeLeader()
    else {
      const target = cluster.createTask(node)
      await runFor(env, env.randomInt(80))
      cluster.kill(target)
      cluster.boot(target)
    }
    await runFor(env, env.randomInt(700))
  }
  cluster.losesIncrements = false
  // An agent that missed the last increment notices that at the next one. A task in the ingress network changes both
  // its node's assignments and the network tables.
  for (const node of cluster.nodes) cluster.createTask(node, 'ingress')
  await runFor(env, 90_000)
  cluster.checkConverged()
}

for (const seed of seeds(3, 60)) {
  test(`every task ends, and no status is lost (seed ${seed})`, () => history(seed))
}
