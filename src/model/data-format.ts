import { latestClusterVersion } from './cluster-version.js'

/**
 * Version of the files in a data root or a backup. It rises with the cluster version. So no node can go back to a build
 * that supports less than the node has reported.
 */
export const dataFormat = latestClusterVersion + 1

const oldestDataFormat = 2

/** Why this build cannot read data of `format`, and the way out. Undefined if it can. */
export function formatProblem(format: number): string | undefined {
  if (format > dataFormat) {
    return `a newer skepd wrote it in data format ${format}, but this one reads only up to ${dataFormat}. Install the newer skepd`
  }
  if (format >= oldestDataFormat) return undefined
  return `a development build wrote it in data format ${format}, which this skepd no longer reads. Create a new swarm in an empty data root`
}
