// Thin wrappers around two of the `volumeCalls`, for the leader's control loops that track which node has which data.

import type { Env } from '../../env/env.js'
import type { DataFacts } from '../../model/volumes/data-check.js'
import { volumeOnNode, type VolumeName } from '../../model/volumes/local-volumes.js'
import type { Node } from '../../model/objects.js'
import type { CalleeOf } from '../rpc/index.js'
import { volumeCalls } from './volume-calls.js'

/** Asks a node about volumes and paths. Resolves with the facts in the same order, or undefined if it does not reply. */
export type InspectData = (
  node: Node,
  names: readonly VolumeName[],
) => Promise<readonly DataFacts[] | undefined>

/** Returns an `InspectData` that calls the nodes through `getCallee`. */
export function createDataInspector(env: Env, getCallee: CalleeOf): InspectData {
  return async (node, names) => {
    const { id, status } = node
    if (status.state !== 'ready') return undefined
    const args = names.map((name) => volumeOnNode(name, node))
    try {
      const facts = await getCallee(id).call(volumeCalls.inspect, args)
      return facts.length === names.length ? facts : undefined
    } catch (error) {
      env.log.warn({ node: id, err: error }, 'cannot look for local data')
      return undefined
    }
  }
}

/**
 * Tells a node that its copy of a volume or path has been outdated since `oldSinceMs`. The node records that in the
 * marker that Skep keeps with the data.
 * @throws if the node does not reply.
 */
export type MarkOld = (node: Node, name: VolumeName, oldSinceMs: number) => Promise<unknown>

export function createOldDataMarker(getCallee: CalleeOf): MarkOld {
  return (node, name, oldSinceMs) =>
    getCallee(node.id).call(volumeCalls.markOld, { name: volumeOnNode(name, node), oldSinceMs })
}
