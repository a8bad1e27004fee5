import { taskName } from '../../model/objects.js'
import type { View } from '../../store/schema.js'
import { failingFilters } from './filters/index.js'
import { type NodeInfo, type Reserved, type ResourceUse, genericUse } from './node-info.js'
import type { Requirements } from './requirements.js'

/** Why a node does not take a task, for people. */
export interface Reason {
  /** Name of the filter. */
  readonly filter: string
  /** With the numbers: `needs 4 GiB of memory, has 1.2 GiB free of 8 GiB`. */
  readonly text: string
}

/** One node's verdict on a task. */
export interface NodeVerdict {
  readonly nodeId: string
  readonly hostname: string
  readonly fits: boolean
  /** Every filter that fails; empty where the task fits. */
  readonly reasons: readonly Reason[]
  readonly nanoCpus: ResourceUse
  readonly memoryBytes: ResourceUse
  readonly genericResources: readonly (ResourceUse & { readonly kind: string })[]
  /** Tasks that are meant to run here. */
  readonly activeTasks: number
  readonly activeTasksOfService: number
}

/**
 * @param nameOf what a task that is in the way is called.
 */
export function verdictOf(
  state: NodeInfo,
  requirements: Requirements,
  nameOf: (taskId: string) => string,
): NodeVerdict {
  const reasons = failingFilters(state, requirements).flatMap((filter) =>
    filter.explain(state, requirements, nameOf).map((text) => ({ filter: filter.name, text })),
  )
  return {
    nodeId: state.node.id,
    hostname: state.node.description?.Hostname ?? '',
    fits: reasons.length === 0,
    reasons,
    nanoCpus: useOf(state.nanoCpus),
    memoryBytes: useOf(state.memoryBytes),
    genericResources: genericUse(state),
    activeTasks: state.active,
    activeTasksOfService: requirements.serviceId === undefined ? 0 : state.activeOf(requirements.serviceId),
  }
}

/** The name of a task, or its ID if the store does not have it. */
export function taskNameIn(view: Pick<View, 'tasks'>, taskId: string): string {
  const task = view.tasks.get(taskId)
  return task === undefined ? taskId : taskName(task)
}

function useOf({ total, reserved }: Reserved): ResourceUse {
  return { total, reserved, free: total - reserved }
}
