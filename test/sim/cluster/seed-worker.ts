import { writeSync } from 'node:fs'
import { parentPort, workerData } from 'node:worker_threads'
import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import type { SeedShare } from '../../lib/runner/seed-workers.js'
import { loadBuild, type Patch } from './builds.js'
import { simulate } from './simulation.js'

export type WorkerOptions = {
  readonly patches?: readonly Patch[]
  /** The thread stops at the first failure that matches. */
  readonly until?: RegExp
  /** The thread stops once it has played this many seeds, and has counted each of these events. */
  readonly enough?: { readonly seeds: number; readonly events: readonly string[] }
  readonly printsTrace?: boolean
}

const {
  first,
  end,
  step,
  patches = [],
  until,
  enough,
  printsTrace = false,
} = workerData as SeedShare & WorkerOptions
const builds = {
  old: await loadBuild(latestClusterVersion, patches),
  current: await loadBuild(latestClusterVersion + 1, patches),
}

const missing = new Set(enough?.events)
for (let seed = first; seed < end; seed += step) {
  const outcome = await simulate(seed, builds, printsTrace ? (line) => writeSync(1, `${line}\n`) : undefined)
  parentPort?.postMessage(outcome, [])
  if (until?.test(outcome.failure ?? '') === true) break
  for (const event of Object.keys(outcome.counts)) missing.delete(event)
  if (enough !== undefined && missing.size === 0 && seed + 1 - first >= enough.seeds) break
}
