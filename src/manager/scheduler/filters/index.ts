import type { NodeInfo } from '../node-info.js'
import type { Requirements } from '../requirements.js'
import {
  affinity,
  antiAffinity,
  hostPorts,
  maxReplicas,
  resources,
  sharedNetwork,
  taskLimit,
  volumes,
} from './load.js'
import {
  constraints,
  avoided,
  disk,
  lan,
  networks,
  platform,
  plugins,
  ready,
  runtime,
  simulated,
  version,
} from './node.js'
import type { Filter } from './filter.js'

export type { Filter } from './filter.js'

/** All filters, in the order in which they are checked. Behaviour: moby/swarmkit manager/scheduler/filter.go, pipeline.go. */
export const filters: readonly Filter[] = [
  ready,
  simulated,
  resources,
  plugins,
  constraints,
  platform,
  runtime,
  version,
  networks,
  lan,
  disk,
  hostPorts,
  maxReplicas,
  taskLimit,
  affinity,
  antiAffinity,
  sharedNetwork,
  volumes,
  avoided,
]

const nodeFilters = filters.filter(({ dependsOn }) => dependsOn === 'node')
const loadFilters = filters.filter(({ dependsOn }) => dependsOn === 'load')

/** Whether the node passes the filters that do not depend on its load. */
export function passesNodeFilters(state: NodeInfo, requirements: Requirements): boolean {
  return nodeFilters.every((filter) => passes(filter, state, requirements))
}

/** Whether the node passes the filters that depend on its current load. */
export function hasCapacity(state: NodeInfo, requirements: Requirements): boolean {
  return loadFilters.every((filter) => passes(filter, state, requirements))
}

/** Whether a filter besides the limit of tasks reads what else runs on a node. */
export function competesForRoom(requirements: Requirements): boolean {
  return loadFilters.some((filter) => filter !== taskLimit && filter.appliesTo(requirements))
}

/** Returns the first filter that rejects the node, or undefined if the task fits. */
export function findFailingFilter(state: NodeInfo, requirements: Requirements): Filter | undefined {
  return filters.find((filter) => !passes(filter, state, requirements))
}

/** Returns all filters that reject the node. */
export function listFailingFilters(state: NodeInfo, requirements: Requirements): readonly Filter[] {
  return filters.filter((filter) => !passes(filter, state, requirements))
}

/** Returns a cache key. Requirements with the same key pass the load-independent filters on the same nodes. */
export function nodeKey(requirements: Requirements): string {
  return buildCacheKey(nodeFilters, requirements)
}

/** Like `nodeKey`, but covers all filters, including those that depend on a node's load (such as free resources). */
export function filterKey(requirements: Requirements): string {
  return buildCacheKey(filters, requirements)
}

function passes(filter: Filter, state: NodeInfo, requirements: Requirements): boolean {
  return !filter.appliesTo(requirements) || filter.passes(state, requirements)
}

function buildCacheKey(some: readonly Filter[], requirements: Requirements): string {
  return JSON.stringify(
    some.map((filter) => (filter.appliesTo(requirements) ? filter.key(requirements) : null)),
  )
}
