import { addTo } from '../../env/maps.js'
import { memoize } from '../../env/memoize.js'
import type { Node, Task } from '../../model/objects.js'
import type { GenericResource } from '../../model/spec/index.js'
import { isDesired, mayRun } from '../../model/tasks/task-predicates.js'
import type { View } from '../../store/schema.js'
import { buildPool, remainingPool, type GenericPool, genericCount } from '../policy/generic-resources.js'
import { listHostPorts } from './requirements.js'
import { weighTask } from './task-weight.js'

/** The resources that one task uses on its node. */
export interface Load {
  readonly taskId: string
  readonly nodeId: string
  readonly serviceId: string | undefined
  /** Whether the task is meant to run. Other tasks are ignored when spreading tasks across nodes. */
  readonly active: boolean
  readonly nanoCpus: number
  readonly memoryBytes: number
  readonly generics: readonly GenericResource[]
  readonly hostPorts: readonly string[]
  /** See `weighTask`. */
  readonly weight: number
}

const none: readonly never[] = []

/**
 * Returns a task's load, or undefined if it is not assigned or has ended. A task holds its reservations and ports until
 * its node reports that it stopped, regardless of its desired state.
 */
export function getTaskLoad(task: Task): Load | undefined {
  if (task.nodeId === undefined || !mayRun(task)) return undefined
  return computeLoad(task, task.nodeId, task.assignment?.genericResources ?? none)
}

/** Returns the load that a task would put on the given node. */
export function computeLoad(task: Task, nodeId: string, generics: readonly GenericResource[]): Load {
  const reservations = task.spec.Resources?.Reservations
  return {
    taskId: task.id,
    nodeId,
    serviceId: task.serviceId,
    active: isDesired(task),
    nanoCpus: reservations?.NanoCPUs ?? 0,
    memoryBytes: reservations?.MemoryBytes ?? 0,
    generics,
    hostPorts: listHostPorts(task),
    weight: weighTask(task),
  }
}

/** Whether a task's load on its node is unchanged. Ignores CPU and memory, which never change for a task. */
export function isSameLoad(a: Load, b: Load): boolean {
  return (
    a.nodeId === b.nodeId &&
    a.active === b.active &&
    a.generics.length === b.generics.length &&
    a.hostPorts.length === b.hostPorts.length
  )
}

export interface ResourceUse {
  readonly total: number
  readonly reserved: number
  /** The unreserved amount. Negative if the node's capacity has dropped below what its tasks have reserved. */
  readonly free: number
}

/** Information about the rest of the cluster that the scheduler's filters need to evaluate a node. */
export interface Neighbours {
  /** Returns the number of active tasks of a service on each node that has any. */
  activeByNode(serviceId: string | undefined): ReadonlyMap<NodeInfo, number>
  /** Whether at least one node in the cluster supports overlay networks. */
  readonly isDataPathInUse: boolean
  /** Whether at least one node in the cluster is not simulated. */
  readonly hasRealNodes: boolean
}

/** A node with its tasks' load and its free resources. Only `NodeSet` changes it. */
export class NodeInfo {
  node: Node
  /** The node's position in the order in which nodes were added. Breaks ties when ranking nodes. */
  readonly order: number
  /** Incremented when a node property that a filter may read changes. Changes to the node's load do not count. */
  eligibilityVersion = 0
  removed = false
  freeNanoCpus = 0
  freeMemoryBytes = 0
  freeGenerics: GenericPool = new Map()
  /** Number of tasks that are meant to run on this node. */
  active = 0
  /** The sum of the loads' weights. */
  weight = 0
  /** The loads of all tasks on this node. */
  readonly loads = new Set<Load>()
  readonly neighbours: Neighbours
  readonly #portUsers = new Map<string, number>()

  constructor(node: Node, order: number, neighbours: Neighbours) {
    this.node = node
    this.order = order
    this.neighbours = neighbours
    this.recount()
  }

  get nanoCpus(): ResourceUse {
    const total = this.node.description?.Resources?.NanoCPUs ?? 0
    return { total, reserved: total - this.freeNanoCpus, free: this.freeNanoCpus }
  }

  get memoryBytes(): ResourceUse {
    const total = this.node.description?.Resources?.MemoryBytes ?? 0
    return { total, reserved: total - this.freeMemoryBytes, free: this.freeMemoryBytes }
  }

  /** The reserved fraction of the node's CPUs or memory, whichever is larger, from 0 to 1. */
  get reservedFraction(): number {
    return Math.min(1, Math.max(computeFraction(this.nanoCpus), computeFraction(this.memoryBytes)))
  }

  countActive(serviceId: string | undefined): number {
    return this.neighbours.activeByNode(serviceId).get(this) ?? 0
  }

  /** Whether tasks of one of the services are meant to run here. */
  runsAnyService(services: ReadonlySet<string>): boolean {
    // Iterate over the smaller of the two sets.
    if (services.size > this.loads.size)
      return [...this.loads].some(
        ({ active, serviceId }) => active && serviceId !== undefined && services.has(serviceId),
      )
    for (const id of services) if (this.countActive(id) > 0) return true
    return false
  }

  usesHostPort(port: string): boolean {
    return this.#portUsers.has(port)
  }

  add(load: Load): void {
    this.loads.add(load)
    this.#count(load, 1)
  }

  /** @param load the same object that was passed to `add`. */
  delete(load: Load): void {
    this.loads.delete(load)
    this.#count(load, -1)
  }

  /** Recomputes the free resources from the node's current description. */
  recount(): void {
    const offered = this.node.description?.Resources
    this.freeNanoCpus = offered?.NanoCPUs ?? 0
    this.freeMemoryBytes = offered?.MemoryBytes ?? 0
    for (const load of this.loads) {
      this.freeNanoCpus -= load.nanoCpus
      this.freeMemoryBytes -= load.memoryBytes
    }
    this.#countGenerics()
  }

  #count(load: Load, sign: 1 | -1): void {
    this.freeNanoCpus -= sign * load.nanoCpus
    this.freeMemoryBytes -= sign * load.memoryBytes
    if (load.generics.length > 0) this.#countGenerics()
    for (const port of load.hostPorts) addTo(this.#portUsers, port, sign)
    this.weight += sign * load.weight
    if (load.active) this.active += sign
  }

  #countGenerics(): void {
    const offered = buildPool(this.node.description?.Resources?.GenericResources ?? [])
    this.freeGenerics = remainingPool(
      offered,
      Array.from(this.loads, ({ generics }) => generics),
    )
  }
}

function computeFraction({ total, reserved }: ResourceUse): number {
  if (total > 0) return Math.max(0, reserved / total)
  return reserved > 0 ? 1 : 0
}

/** Total and reserved generic resources of a node, by kind. */
export function computeGenericUse({
  node,
  freeGenerics,
}: Pick<NodeInfo, 'node' | 'freeGenerics'>): readonly (ResourceUse & { readonly kind: string })[] {
  const offered = buildPool(node.description?.Resources?.GenericResources ?? [])
  return [...offered.keys()].sort().map((kind) => {
    const total = genericCount(offered, kind)
    const free = genericCount(freeGenerics, kind)
    return { kind, total, reserved: total - free, free }
  })
}

/** Caches each node's total reservations. The key is the node's task array, which is replaced when a task changes. */
const sumLoads = memoize((tasks: readonly Task[]) => {
  const loads = tasks.flatMap((task) => getTaskLoad(task) ?? [])
  return {
    nanoCpus: loads.reduce((sum, load) => sum + load.nanoCpus, 0),
    memoryBytes: loads.reduce((sum, load) => sum + load.memoryBytes, 0),
  }
})

/** Resources that the tasks on a node have reserved. */
export function sumReservations(view: Pick<View, 'tasks'>, nodeId: string) {
  return sumLoads(view.tasks.by('node', nodeId))
}
