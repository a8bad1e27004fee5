import { parseStoredConstraints, nodeMatches } from '../../../model/placement/constraint.js'
import { createdClusterMs, type Node, type Service, type Task } from '../../../model/objects.js'
import type { GenericResource } from '../../../model/spec/index.js'
import { isActiveTask, isRunning } from '../../../model/tasks/task-predicates.js'
import { buildPool, remainingPool, type GenericPool } from '../../policy/generic-resources.js'
import { isSameValue } from '../../policy/equal.js'
import type { LoopFactory } from '../../loop/loop.js'
import type { Tx } from '../../../store/transaction.js'
import { mayChangeEligibility } from '../node.js'
import { stopTask } from '../../policy/stop-task.js'
import { noBoundary, type TryKey } from '../../../env/error-boundary.js'

/**
 * Stops tasks whose node no longer meets their constraints or reservations.
 *
 * It sets the task's desired state to SHUTDOWN, and the slot gets a new task. swarmkit marks the task REJECTED instead,
 * so its resources count as free while the container is still using them.
 */
export const createConstraintEnforcer: LoopFactory = ({ store, newQueue }) => {
  const nodes = newQueue()
  const failedTasks = newQueue()
  nodes.addAll(store.view.nodes.list())
  return {
    name: 'constraint enforcer',
    onChange({ table, id, before, after }) {
      if (table === 'nodes' && mayMatter(before, after)) nodes.add(id)
    },
    tick(work) {
      // To retry a task whose check has thrown, check its whole node again.
      for (const taskId of failedTasks.take()) {
        const nodeId = store.view.tasks.get(taskId)?.nodeId
        if (nodeId !== undefined) nodes.add(nodeId)
      }
      return work.updateEach(nodes, (tx, id) => enforce(tx, id, failedTasks.errors.tryKey))
    },
  }
}

function mayMatter(before: Node | undefined, after: Node | undefined): boolean {
  if (before === undefined || after === undefined) return false
  if (mayChangeEligibility(before, after)) return true
  return !isSameValue(before.description?.Resources, after.description?.Resources)
}

/** @returns the number of tasks checked. */
function enforce(tx: Tx, nodeId: string, tryKey: TryKey): number {
  const node = tx.nodes.get(nodeId)
  if (node === undefined) return 0
  const tasks = tx.tasks.by('node', nodeId)
  for (const id of planEnforcement(node, tasks, (serviceId) => tx.services.get(serviceId), tryKey)) {
    stopTask(tx, id, 'constraint enforcer', 'assigned node no longer meets constraints')
  }
  return tasks.length
}

/**
 * Returns the IDs of tasks that must leave the node, because it fails their constraints or lacks resources for all of
 * them. If resources are short, running tasks are kept first, then older ones. A task whose check throws stays.
 *
 * Behaviour: moby/swarmkit manager/orchestrator/constraintenforcer, which evicts tasks in arbitrary order.
 */
export function planEnforcement(
  node: Node,
  tasks: readonly Task[],
  serviceOf: (id: string) => Service | undefined,
  tryKey = noBoundary,
): readonly string[] {
  if ((node.spec.Availability ?? 'active') !== 'active' || node.status.state === 'down') return []
  const free = getCapacity(node)
  const victims: string[] = []
  for (const task of tasks.filter(isActiveTask).sort(inOrderOfKeeping)) {
    const fits = tryKey(task.id, () => {
      if (!matchesConstraints(node, task, serviceOf)) return false
      // A task with `insteadOf` will take over the resources of the task that it replaces, so it needs none of its own
      // yet.
      if (free === undefined || task.assignment?.insteadOf !== undefined) return true
      return take(free, task)
    })
    if (fits === false) victims.push(task.id)
  }
  return victims.sort()
}

function inOrderOfKeeping(a: Task, b: Task): number {
  const runs = (task: Task) => Number(isRunning(task))
  return runs(b) - runs(a) || createdClusterMs(a) - createdClusterMs(b) || (a.id < b.id ? -1 : 1)
}

/**
 * Whether the node meets the constraints of the task's spec, or those of the service's newest spec. If the node fails
 * only the newer constraints, the rolling update moves the task, so the enforcer leaves the task alone.
 */
function matchesConstraints(node: Node, task: Task, serviceOf: (id: string) => Service | undefined): boolean {
  const service = task.serviceId === undefined ? undefined : serviceOf(task.serviceId)
  const newest = service?.spec.TaskTemplate ?? task.spec
  if (nodeMatches(parseStoredConstraints(newest.Placement), node)) return true
  return nodeMatches(parseStoredConstraints(task.spec.Placement), node)
}

interface FreeResources {
  nanoCpus: number
  memoryBytes: number
  generics: GenericPool
}

/** Returns the node's capacity before any reservations are subtracted, or undefined if it has not reported it. */
function getCapacity({ description }: Node): FreeResources | undefined {
  const resources = description?.Resources
  if (resources === undefined) return undefined
  const { NanoCPUs = 0, MemoryBytes = 0, GenericResources = [] } = resources
  return { nanoCpus: NanoCPUs, memoryBytes: MemoryBytes, generics: buildPool(GenericResources) }
}

/** Subtracts the task's reservations from `free`. Returns false, and subtracts nothing, if they do not fit. */
function take(free: FreeResources, task: Task): boolean {
  const { NanoCPUs = 0, MemoryBytes = 0 } = task.spec.Resources?.Reservations ?? {}
  const assigned = task.assignment?.genericResources ?? []
  const isThere = ({ NamedResourceSpec: named, DiscreteResourceSpec: discrete }: GenericResource) => {
    const left = free.generics.get(named?.Kind ?? discrete?.Kind ?? '') ?? 0
    if (typeof left === 'number') return !named && left >= (discrete?.Value ?? 0)
    return left.includes(named?.Value ?? '')
  }
  if (NanoCPUs > free.nanoCpus || MemoryBytes > free.memoryBytes || !assigned.every(isThere)) return false
  free.nanoCpus -= NanoCPUs
  free.memoryBytes -= MemoryBytes
  free.generics = remainingPool(free.generics, [assigned])
  return true
}
