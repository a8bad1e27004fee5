import { writeSync } from 'node:fs'
import { parentPort, workerData } from 'node:worker_threads'
import { latestClusterVersion } from '../../../src/model/cluster-version.js'
import type { SeedShare } from '../../lib/seed-workers.js'
import { loadBuild, type Patch } from './builds.js'
import { simulate } from './simulation.js'

export type WorkerOptions = {
  readonly patches?: readonly Patch[]
  /** All threads stop at the first failure that matches. `found` is their shared flag. */
  readonly search?: { readonly until: RegExp; readonly found: Int32Array }
  readonly printsTrace?: boolean
}

const {
  first,
  end,
  step,
  patches = [],
  search,
  printsTrace = false,
} = workerData as SeedShare & WorkerOptions
const builds = {
  old: await loadBuild(latestClusterVersion, patches),
  current: await loadBuild(latestClusterVersion + 1, patches),
}

for (let seed = first; seed < end && search?.found[0] !== 1; seed += step) {
  const outcome = await simulate(seed, builds, printsTrace ? (line) => writeSync(1, `${line}\n`) : undefined)
  parentPort?.postMessage(outcome, [])
  if (search?.until.test(outcome.failure ?? '') === true) Atomics.store(search.found, 0, 1)
}
