import { getCluster } from '../model/cluster/cluster-of.js'
import {
  appliesLog,
  clusterVersion,
  latestClusterVersion,
  nodeVersion,
} from '../model/cluster/cluster-version.js'
import { wholeCluster, type LoopFactory } from './loop/loop.js'
import type { Tx } from '../store/store.js'

/**
 * Control loop that raises the cluster version to the highest one that all managers support. New features stay off
 * until the cluster version allows them, so that managers can be upgraded one by one.
 */
export const createVersionLoop: LoopFactory = ({ env, store, newQueue }) => {
  const queue = newQueue()
  return {
    name: 'cluster version',
    onChange({ table }) {
      if (table === 'nodes' && clusterVersion(store.view) < latestClusterVersion) queue.add(wholeCluster)
    },
    async tick() {
      queue.take()
      const version = await store.update(raiseVersion)
      if (version !== undefined) env.log.info({ version }, 'raised the cluster version')
    },
  }
}

/**
 * Raises the cluster version if all managers support a higher one. Managers that are down count too, with the version
 * that they last reported, because they must apply the log when they return. They cannot come back with a lower cluster
 * version, because skepd refuses a data directory in a newer format.
 * @returns the new version; undefined if it is unchanged.
 */
function raiseVersion(tx: Tx): number | undefined {
  const cluster = getCluster(tx)
  const supported = Math.min(latestClusterVersion, ...tx.nodes.list().filter(appliesLog).map(nodeVersion))
  if (cluster === undefined || supported <= clusterVersion(tx)) return undefined
  tx.update('clusters', cluster.id, { clusterVersion: supported })
  return supported
}
