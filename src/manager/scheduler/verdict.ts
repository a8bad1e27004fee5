// Turns the results of the scheduler's filters into text for users: the details for each node that `skep explain`
// shows, and Docker's `no suitable node (…)` error.
import { taskNameFor, type Visibility } from '../../model/access/visibility.js'
import type { View } from '../../store/schema.js'
import { listFailingFilters, findFailingFilter, filters, type Filter } from './filters/index.js'
import { volumes } from './filters/load.js'
import { constraints } from './filters/node.js'
import { type NodeInfo, type ResourceUse, computeGenericUse } from './node-info.js'
import type { Requirements } from './requirements.js'

/** A reason why a node cannot run a task, for display to users. */
export interface Reason {
  readonly filter: string
  /** The detailed reason, such as `needs 4 GiB of memory, has 1.2 GiB free of 8 GiB`. */
  readonly text: string
}

/** Whether a task fits on one node, with the reasons and the node's resource use. */
export interface NodeVerdict {
  readonly nodeId: string
  readonly hostname: string
  readonly fits: boolean
  /** The reasons from all failing filters. Empty if the task fits. */
  readonly reasons: readonly Reason[]
  readonly nanoCpus: ResourceUse
  readonly memoryBytes: ResourceUse
  readonly genericResources: readonly (ResourceUse & { readonly kind: string })[]
  /** Number of tasks that are meant to run on this node. */
  readonly activeTasks: number
  readonly activeTasksOfService: number
}

/** Runs all filters for a task on one node. @param nameOf returns the name of a conflicting task. */
export function evaluateNode(
  state: NodeInfo,
  requirements: Requirements,
  nameOf: (taskId: string) => string,
): NodeVerdict {
  const reasons = listFailingFilters(state, requirements).flatMap((filter) =>
    filter.explain(state, requirements, nameOf).map((text) => ({ filter: filter.name, text })),
  )
  return {
    nodeId: state.node.id,
    hostname: state.node.description?.Hostname ?? '',
    fits: reasons.length === 0,
    reasons,
    nanoCpus: state.nanoCpus,
    memoryBytes: state.memoryBytes,
    genericResources: computeGenericUse(state),
    activeTasks: state.active,
    activeTasksOfService: state.countActive(requirements.serviceId),
  }
}

/** Returns a task's name for a message, or `another task` if the task is not committed to the store yet. */
export function describeTask(view: Pick<View, 'tasks'>, taskId: string, visibility: Visibility): string {
  const task = view.tasks.get(taskId)
  return task === undefined ? 'another task' : taskNameFor(visibility, task)
}

/**
 * Maximum number of volume problems listed in a task's error, because a group of cluster volumes may have hundreds.
 * `skep explain` shows them all.
 */
const maxVolumeReasons = 3

/**
 * Describes the failing filters, most nodes first: `insufficient resources on 2 nodes; 1 node not available for new
 * tasks`.
 * Texts: moby/swarmkit manager/scheduler/filter.go.
 */
function summarize(rejected: readonly (Filter | undefined)[]): string {
  return filters
    .map((filter) => ({ filter, count: rejected.filter((rejection) => rejection === filter).length }))
    .filter(({ count }) => count > 0)
    .sort((a, b) => b.count - a.count)
    .map(({ filter, count }) => filter.summary(count === 1 ? '1 node' : `${count} nodes`))
    .join('; ')
}

/**
 * Returns text to append to a task's `Status.Err`, in the form `: reason; reason`. It explains why the task's cluster
 * volumes are unavailable, for example because of a plugin error.
 */
function volumeReasons(nodes: Iterable<NodeInfo>, requirements: Requirements): string {
  if (!volumes.appliesTo(requirements)) return ''
  const reasons = [...nodes]
    .filter((state) => findFailingFilter(state, requirements) === volumes)
    .flatMap(({ node }) => requirements.volumes.explain(requirements.mounts, node))
  const distinct = [...new Set(reasons)].sort().slice(0, maxVolumeReasons)
  return distinct.length === 0 ? '' : `: ${distinct.join('; ')}`
}

/** `Status.Err` of a task that fits on no node. Each node counts once, under the first filter that it fails. */
export function noSuitableNode(nodes: readonly NodeInfo[], requirements: Requirements): string {
  const rejected = nodes.map((state) => findFailingFilter(state, requirements))
  const why = summarize(rejected)
  const pins = rejected.includes(constraints) ? requirements.pins.join('; ') : ''
  return `no suitable node${why && ` (${why})`}${pins && `: ${pins}`}${volumeReasons(nodes, requirements)}`
}

/** `Status.Err` of a task whose node is already chosen, as for a global service, but that does not fit there. */
export function unsuitableNode(state: NodeInfo, requirements: Requirements): string {
  return summarize([findFailingFilter(state, requirements)]) + volumeReasons([state], requirements)
}
