// When several services wait for nodes, a task leaves capacity for those that are harder to place. For example, a small
// task that can run anywhere avoids the only node that is large enough for a database.
import { memoize } from '../../env/memoize.js'
import type { Task } from '../../model/objects.js'
import { findFailingFilter } from './filters/index.js'
import type { NodeClasses } from './node-class.js'
import type { NodeSet } from './node-set.js'
import { listHostPorts, type Requirements } from './requirements.js'

/** The unplaced tasks of one service and spec version. */
export interface Demand {
  readonly tasks: readonly Task[]
  readonly requirements: Requirements
}

/** Whether the task reserves resources or host ports, and so can keep another task off its node. */
export function takesResources(task: Task): boolean {
  // The Docker CLI sends empty reservations.
  const { NanoCPUs = 0, MemoryBytes = 0, GenericResources = [] } = task.spec.Resources?.Reservations ?? {}
  return NanoCPUs > 0 || MemoryBytes > 0 || GenericResources.length > 0 || listHostPorts(task).length > 0
}

/** Whether several nodes can take a task now. In a full swarm, most waiting tasks have at most one. */
export function hasChoice(nodes: NodeSet, requirements: Requirements): boolean {
  let count = 0
  for (const state of nodes.nodes()) {
    if (findFailingFilter(state, requirements) === undefined) count++
    if (count > 1) return true
  }
  return false
}

/**
 * Returns the demands that are harder to place than `demand`, the hardest first. A demand is harder if fewer nodes suit
 * it, and then if it reserves more.
 */
export function listHarderDemands(
  demand: Demand,
  others: readonly Demand[],
  classes: NodeClasses,
): readonly Demand[] {
  const countChoices = memoize(({ tasks, requirements }: Demand) => {
    // A global service's task is tied to one node, so it has no choice.
    if (tasks[0]?.nodeId !== undefined) return 0
    let count = 0
    for (const leaf of classes.get(requirements).leaves()) count += leaf.size
    return count
  })
  const compare = (a: Demand, b: Demand) =>
    countChoices(a) - countChoices(b) ||
    b.requirements.memoryBytes - a.requirements.memoryBytes ||
    b.requirements.nanoCpus - a.requirements.nanoCpus
  return others.filter((other) => compare(other, demand) < 0).sort(compare)
}
