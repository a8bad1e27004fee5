// Lets tasks that wait together fit together: a task leaves room for those that are harder to place.
import { memoize } from '../../env/memoize.js'
import type { Task } from '../../model/objects.js'
import { failingFilter } from './filters/index.js'
import type { NodeClasses } from './node-class.js'
import type { NodeSet } from './node-set.js'
import { listHostPorts, type Requirements } from './requirements.js'

/** The unplaced tasks of one service and spec version. */
export interface Demand {
  readonly tasks: readonly Task[]
  readonly requirements: Requirements
}

/** Whether the task can keep another one off its node. */
export function takesResources(task: Task): boolean {
  // The Docker CLI sends empty reservations.
  const { NanoCPUs = 0, MemoryBytes = 0, GenericResources = [] } = task.spec.Resources?.Reservations ?? {}
  return NanoCPUs > 0 || MemoryBytes > 0 || GenericResources.length > 0 || listHostPorts(task).length > 0
}

/** Whether several nodes can take a task now. In a full swarm, most waiting tasks have no choice to think about. */
export function hasChoice(nodes: NodeSet, requirements: Requirements): boolean {
  let count = 0
  for (const state of nodes.nodes())
    if (failingFilter(state, requirements) === undefined && ++count > 1) return true
  return false
}

/** Returns the demands that fewer nodes suit than `own`, or as many but that reserve more. The hardest comes first. */
export function harderThan(own: Demand, others: readonly Demand[], classes: NodeClasses): readonly Demand[] {
  const choices = memoize(({ tasks, requirements }: Demand) =>
    tasks[0]?.nodeId === undefined
      ? classes
          .get(requirements)
          .leaves()
          .reduce((sum, { size }) => sum + size, 0)
      : 0,
  )
  const compare = (a: Demand, b: Demand) =>
    choices(a) - choices(b) ||
    b.requirements.memoryBytes - a.requirements.memoryBytes ||
    b.requirements.nanoCpus - a.requirements.nanoCpus
  return others.filter((other) => compare(other, own) < 0).sort(compare)
}
