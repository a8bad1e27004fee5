import { inspectThrough, type InspectData } from '../../wire/calls/inspect-data.js'
import type { RouteContext } from '../context.js'

/** Returns the function with which a route asks a node about its volumes and paths. */
export function inspectorOf({ env, backend }: RouteContext): InspectData {
  return inspectThrough(env, (nodeId) => backend.swarm.calleeOf(nodeId))
}
