import { latestClusterVersion } from './cluster-version.js'

/**
 * The generation of Skep's data formats and protocols. Builds of different epochs cannot read each other's data or
 * backups, and cannot be in one swarm. All lower epochs belong to early development builds. Never raise the epoch, because no
 * existing swarm could upgrade. Raise `latestClusterVersion` instead.
 */
export const epoch = 6

/** Explains why this build cannot work with a node of another epoch, and what to do. Undefined if it can. */
export function epochProblem(nodeEpoch = 0): string | undefined {
  if (nodeEpoch === epoch) return undefined
  return `this node runs ${nodeEpoch < epoch ? 'an earlier' : 'a later'} build of skepd, which cannot work with this swarm: install the build of the managers`
}

/**
 * Explains why this build cannot read a data root or a backup, and what to do. Undefined if it can.
 * @param clusterVersion the highest cluster version that the skepd which wrote the data supported. A node that has
 * reported a cluster version must not go back to a skepd that lacks it.
 */
export function formatProblem(dataEpoch: number, clusterVersion = 1): string | undefined {
  if (dataEpoch < epoch)
    return 'a development build wrote it, and this skepd cannot read it. Create a new swarm in an empty data root'
  if (dataEpoch > epoch || clusterVersion > latestClusterVersion)
    return 'a newer skepd wrote it, and this one cannot read it. Install the newer skepd'
  return undefined
}
