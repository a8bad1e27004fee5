import { addTo, deleteFrom, getOrInsert } from '../../env/maps.js'
import { isOnDataPath } from '../../model/networks/data-path.js'
import type { Node, Task } from '../../model/objects.js'
import { isRealNode } from '../../model/cluster/simulated-nodes.js'
import type { GenericResource } from '../../model/spec/index.js'
import { getTaskLoad, computeLoad, NodeInfo, isSameLoad, type Load, type Neighbours } from './node-info.js'

const nobody: ReadonlyMap<NodeInfo, number> = new Map()

/**
 * The scheduler's view of all nodes and their load, updated incrementally. A task counts towards a node's load as soon
 * as the node is chosen, even before the assignment is committed.
 */
export class NodeSet implements Neighbours {
  /** Incremented whenever a node or its load changes. */
  version = 0
  /** Incremented on every change that might let the scheduler place a pending task, such as a node being added. */
  improvements = 0
  /** The nodes whose eligibility or load changed, oldest first. `NodeClass` replays this log to update its cache. */
  readonly journal: NodeInfo[] = []
  /** How many old entries have been trimmed from `journal`, and therefore the absolute position of `journal[0]`. */
  journalStart = 0
  readonly #nodes = new Map<string, NodeInfo>()
  readonly #loads = new Map<string, Load>()
  /** Resource usage of tasks that are assigned to a node we do not know (yet). Keyed by node ID, then task ID. */
  readonly #withoutNode = new Map<string, Map<string, Load>>()
  readonly #activeByService = new Map<string, Map<NodeInfo, number>>()
  readonly #watched = new Set<string>()
  #order = 0
  /** The number of nodes that support overlay networks. */
  #onDataPath = 0
  #real = 0

  get size(): number {
    return this.#nodes.size
  }

  get(nodeId: string): NodeInfo | undefined {
    return this.#nodes.get(nodeId)
  }

  nodes(): Iterable<NodeInfo> {
    return this.#nodes.values()
  }

  /** Returns the number of active tasks of a service on each node that has any. */
  activeByNode(serviceId: string | undefined): ReadonlyMap<NodeInfo, number> {
    if (serviceId === undefined) return nobody
    return this.#activeByService.get(serviceId) ?? nobody
  }

  get isDataPathInUse(): boolean {
    return this.#onDataPath > 0
  }

  get hasRealNodes(): boolean {
    return this.#real > 0
  }

  setNode(node: Node): void {
    const state = this.#nodes.get(node.id)
    this.#countKinds(state?.node, node)
    if (state === undefined) this.#addNode(node)
    else if (affectsScheduling(state.node, node)) {
      state.node = node
      state.eligibilityVersion++
      state.recount()
      this.#improved(state)
    } else state.node = node
  }

  removeNode(nodeId: string): void {
    const state = this.#nodes.get(nodeId)
    if (state === undefined) return
    for (const load of state.loads) {
      this.#uncount(load)
      this.#count(load, undefined)
    }
    this.#nodes.delete(nodeId)
    this.#countKinds(state.node, undefined)
    state.removed = true
    state.eligibilityVersion++
    this.#changed(state)
    // Retry pending tasks, because their "no suitable node" messages say how many nodes were rejected.
    this.improvements++
  }

  /** Records a task's current load, replacing its previous one. */
  setTask(task: Task): void {
    this.#setLoad(task.id, getTaskLoad(task))
  }

  /** Counts a task on the node that was just chosen for it, before the commit. */
  assume(task: Task, nodeId: string, generics: readonly GenericResource[]): void {
    this.#setLoad(task.id, computeLoad(task, nodeId, generics))
  }

  /** Calls `look` with a task's load temporarily removed, as if the task had ended. */
  without<T>(taskId: string, look: () => T): T {
    const load = this.#loads.get(taskId)
    const { improvements } = this
    this.#setLoad(taskId, undefined)
    const result = look()
    this.#setLoad(taskId, load)
    this.improvements = improvements
    return result
  }

  /** Whether the task's load is counted on some node. */
  has(taskId: string): boolean {
    return this.#loads.has(taskId)
  }

  /**
   * Calls `place` to put some tasks on nodes tentatively, calls `look` while these tasks hold their capacity, and then
   * removes them again.
   */
  reservingCapacity<T>(place: () => readonly Task[], look: () => T): T {
    const before = this.improvements
    const loads = place().flatMap(({ id }) => this.#loads.get(id) ?? [])
    // These tasks may end up on other nodes, so affinity rules must not count them.
    for (const load of loads) this.#setLoad(load.taskId, { ...load, active: false })
    this.improvements = before
    try {
      return look()
    } finally {
      const after = this.improvements
      for (const { taskId } of loads) this.removeTask(taskId)
      this.improvements = after
    }
  }

  /**
   * Makes the scheduler retry pending tasks. Call it when a relevant object other than a node or a task has changed.
   */
  improve(): void {
    this.version++
    this.improvements++
  }

  /**
   * Registers services that pending tasks have an affinity to. When such a service gets its first task on a node, the
   * pending tasks are retried.
   */
  watchServices(services: Iterable<string>): void {
    for (const id of services) this.#watched.add(id)
  }

  removeTask(taskId: string): void {
    this.#setLoad(taskId, undefined)
  }

  /**
   * Updates the counts of real nodes, and of nodes that support overlay networks. The scheduler requires these
   * properties only if some node has them, so all nodes are re-evaluated when a count reaches or leaves zero.
   */
  #countKinds(before: Node | undefined, after: Node | undefined): void {
    const { isDataPathInUse, hasRealNodes } = this
    const change = (has: (node: Node) => boolean) =>
      Number(after !== undefined && has(after)) - Number(before !== undefined && has(before))
    this.#onDataPath += change(isOnDataPath)
    this.#real += change(isRealNode)
    if (isDataPathInUse === this.isDataPathInUse && hasRealNodes === this.hasRealNodes) return
    for (const state of this.#nodes.values()) {
      state.eligibilityVersion++
      this.#improved(state)
    }
  }

  #addNode(node: Node): void {
    const state = new NodeInfo(node, this.#order++, this)
    this.#nodes.set(node.id, state)
    const loads = this.#withoutNode.get(node.id)
    this.#withoutNode.delete(node.id)
    for (const load of loads?.values() ?? []) this.#count(load, state)
    this.#improved(state)
  }

  #setLoad(taskId: string, load: Load | undefined): void {
    const old = this.#loads.get(taskId)
    if (old === undefined && load === undefined) return
    if (old !== undefined && load !== undefined && isSameLoad(old, load)) return
    if (old !== undefined) {
      this.#uncount(old)
      this.#loads.delete(taskId)
      this.improvements++
    }
    if (load !== undefined) {
      this.#loads.set(taskId, load)
      this.#count(load, this.#nodes.get(load.nodeId))
    }
  }

  #count(load: Load, state: NodeInfo | undefined): void {
    if (state === undefined) {
      getOrInsert(this.#withoutNode, load.nodeId, () => new Map()).set(load.taskId, load)
      return
    }
    state.add(load)
    if (load.active) this.#countActive(load, state, 1)
    this.#changed(state)
  }

  #uncount(load: Load): void {
    const state = this.#nodes.get(load.nodeId)
    if (state === undefined) {
      deleteFrom(this.#withoutNode, load.nodeId, load.taskId)
      return
    }
    state.delete(load)
    if (load.active) this.#countActive(load, state, -1)
    this.#changed(state)
  }

  #countActive({ serviceId }: Load, state: NodeInfo, amount: 1 | -1): void {
    if (serviceId === undefined) return
    const counts = getOrInsert(this.#activeByService, serviceId, () => new Map())
    addTo(counts, state, amount)
    if (amount === 1 && this.#watched.has(serviceId) && counts.get(state) === 1) this.improvements++
    if (counts.size === 0) this.#activeByService.delete(serviceId)
  }

  #improved(state: NodeInfo): void {
    this.improvements++
    this.#changed(state)
  }

  #changed(state: NodeInfo): void {
    this.version++
    this.journal.push(state)
    const limit = Math.max(1024, 4 * this.#nodes.size)
    if (this.journal.length < 2 * limit) return
    this.journalStart += this.journal.length - limit
    this.journal.splice(0, this.journal.length - limit)
  }
}

/** Whether a node change can affect scheduling. Changes to its certificate, for example, cannot. */
function affectsScheduling(before: Node, after: Node): boolean {
  return (
    before.build !== after.build ||
    before.spec !== after.spec ||
    before.description !== after.description ||
    before.role !== after.role ||
    before.dataPath !== after.dataPath ||
    before.diskPressure !== after.diskPressure ||
    before.status.state !== after.status.state ||
    before.status.addr !== after.status.addr
  )
}
