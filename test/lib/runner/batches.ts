// Decides which test files share a process. Most files take less time than Node.js needs to load and optimize their code.
import { dirname } from 'node:path'
import { isUnitOrSimulation, type TestFile } from './tiers.js'

/** The test files of one process. */
export interface Batch {
  /** Their directory, or the path of a file that needs its own process. */
  readonly name: string
  readonly paths: readonly string[]
}

/** Code that could change the process for later files. */
const changesProcess = /\bprocess\.(?!cpuUsage|execPath)\w|\bglobalThis\b|'node:v8'/
/** Such a suite declares tests after its file has loaded, which is too late for `pauseTracking`. */
const hasAsyncSuite = /\b(describe|suite)\(.*\basync\b/
/** A thread loads all code again, so these files would only make their batch longer. */
const playsInThreads = /\/(seed-workers|survive|past-faults)\.js/

/** Groups the files by their first two directories, such as `unit/manager`, in the order of each group's first file. */
export function inBatches(files: readonly TestFile[]): readonly Batch[] {
  const batches = new Map<string, string[]>()
  for (const file of files) {
    const name = canShare(file) ? dirname(file.path).split('/', 2).join('/') : file.path
    batches.set(name, [...(batches.get(name) ?? []), file.path])
  }
  return [...batches].map(([name, paths]) => ({ name, paths }))
}

function canShare(file: TestFile): boolean {
  const obstacles = [changesProcess, hasAsyncSuite, playsInThreads]
  return isUnitOrSimulation(file) && !obstacles.some((pattern) => pattern.test(file.text))
}
