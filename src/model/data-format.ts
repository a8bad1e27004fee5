import { latestClusterVersion } from './cluster-version.js'

/**
 * The format version of the files in a data root or a backup. It increases with every cluster version, which blocks
 * downgrades: once a node has reported that it supports a cluster version, it must not run a skepd that does not.
 */
export const dataFormat = latestClusterVersion + 5

const oldestDataFormat = 6

/** Explains why this build cannot read data in `format`, and what to do. Returns undefined if it can. */
export function formatProblem(format: number): string | undefined {
  if (format > dataFormat) {
    return `a newer skepd wrote it in data format ${format}, but this one reads only up to ${dataFormat}. Install the newer skepd`
  }
  if (format >= oldestDataFormat) return undefined
  return `a development build wrote it in data format ${format}, which this skepd no longer reads. Create a new swarm in an empty data root`
}
