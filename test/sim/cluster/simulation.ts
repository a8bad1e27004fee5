import { createHash } from 'node:crypto'
import { setImmediate as nextTurn } from 'node:timers'
import { Dice } from '../../lib/fakes/dice.js'
import { SimulatedClock } from '../raft/simulated-clock.js'
import { Cluster } from './cluster.js'
import { Scenario, type Builds } from './scenario.js'
import type { World } from './world.js'

export interface Outcome {
  readonly seed: number
  /** The first broken rule, with its stack. */
  readonly failure: string | undefined
  readonly traceHash: string
  readonly simulatedMs: number
  readonly counts: Readonly<Record<string, number>>
}

const observeEveryMs = 250
/** From this seed on, the machines have a CSI plugin, and the user works mostly with cluster volumes. */
export const firstCsiSeed = 1_000_000

/** More events at one instant mean that a loop never waits. */
const maxEventsAtOnce = 100_000

/**
 * Plays one seed. Replaces the global timers meanwhile, so it needs a thread of its own.
 * @param print gets each line of the trace.
 */
export function simulate(seed: number, builds: Builds, print?: (line: string) => void): Promise<Outcome> {
  const play = (cluster: Cluster) =>
    new Scenario(cluster, builds, seed % 2 === 0, seed >= firstCsiSeed).play()
  return simulateHistory(seed, play, print)
}

/** As `simulate`, but `play` decides what happens to the cluster. */
export async function simulateHistory(
  seed: number,
  play: (cluster: Cluster) => Promise<void>,
  print?: (line: string) => void,
): Promise<Outcome> {
  const clock = new SimulatedClock()
  const hash = createHash('sha256')
  const counts: Record<string, number> = {}
  let isOver = false
  let failure: string | undefined
  const world: World = {
    clock,
    chance: new Dice(seed),
    trace(who, text, fields = {}) {
      hash.update(`${clock.nowMs} ${who} ${text}\n`)
      print?.(`${(clock.nowMs / 1000).toFixed(3).padStart(8)} ${who} ${text} ${JSON.stringify(fields)}`)
    },
    count: (name) => (counts[name] = (counts[name] ?? 0) + 1),
    fail(error) {
      if (!isOver) failure = error instanceof Error ? (error.stack ?? error.message) : String(error)
      isOver = true
    },
  }
  const cluster = new Cluster(world)
  const observe = () => {
    cluster.observe()
    clock.after(observeEveryMs, observe)
  }
  const restore = takeOverThread(world)
  observe()
  play(cluster).then(
    () => (isOver = true),
    (error: unknown) => world.fail(error),
  )
  await new Promise<void>((resolve) => {
    // Each event has a real turn of the event loop, so streams and promises settle in the same order as in skepd.
    const step = (atOnce: number) => {
      if (atOnce > maxEventsAtOnce) world.fail(new Error('a loop runs without waiting'))
      if (isOver) return resolve()
      const beforeMs = clock.nowMs
      try {
        clock.runNext(Infinity)
      } catch (error) {
        world.fail(error)
      }
      nextTurn(step, clock.nowMs === beforeMs ? atOnce + 1 : 0)
    }
    step(0)
  })
  restore()
  for (const { disk } of cluster.machines) disk.close()
  return { seed, failure, traceHash: hash.digest('hex'), simulatedMs: clock.nowMs, counts }
}

/** Gives `ws` the simulated clock, and makes an unhandled error fail the seed, as it would end skepd. */
function takeOverThread(world: World): () => void {
  const real = { setImmediate, setTimeout, clearTimeout }
  const onError = (error: unknown) => world.fail(error)
  Object.assign(globalThis, {
    setImmediate: (fn: () => void) => world.clock.after(0, fn),
    setTimeout: (fn: () => void, delayMs: number) => world.clock.after(delayMs, fn),
    clearTimeout: (cancel?: (() => void) | null) => cancel?.(),
  })
  process.on('uncaughtException', onError).on('unhandledRejection', onError)
  return () => {
    Object.assign(globalThis, real)
    process.off('uncaughtException', onError).off('unhandledRejection', onError)
  }
}
