import { clusterError } from '../errors.js'
import type { Cluster } from '../objects.js'

/** The part of a store's view that `getCluster` needs. */
export interface ClusterView {
  readonly clusters: { list(): readonly Cluster[] }
}

/** Returns the cluster object, or undefined if this manager has not received the swarm's state yet. */
export function getCluster({ clusters }: ClusterView): Cluster | undefined {
  return clusters.list()[0]
}

/** Returns the cluster object. @throws {SwarmError} NotFound if this manager does not have it yet. */
export function requireCluster(view: ClusterView): Cluster {
  const cluster = getCluster(view)
  if (cluster === undefined) throw clusterError('NotFound', 'cluster not found')
  return cluster
}
