import type { Env } from '../../../env/env.js'
import { ErrorBoundary, type FailureSink } from '../../../env/error-boundary.js'
import { inSlices } from '../../../env/turns.js'
import { parseNetworkLabels } from '../../../model/networks/network-labels.js'
import type { Task } from '../../../model/objects.js'
import type { Commit, Store, View } from '../../../store/store.js'
import { Drains } from './drains.js'
import { needsDrain, NetworkIndex } from './network-index.js'
import { NetworkSet } from './network-set.js'

/**
 * Network updates are batched for this long per affected node, so updates that go to many nodes are sent less often.
 * Each message costs the leader about 30 µs, and a change to published ports goes to every node.
 */
const gatherMsPerNode = 0.1
const maxGatherMs = 250

const conflictText =
  "a node says that another node's address or key on the data path is its own: its containers are cut off from other nodes"

export interface NetworkListener {
  /** Called when the node's overlay network state (`NetworkTables`) has changed. */
  onTables(nodeId: string): void
  /** Called when the task has drained and can be stopped. */
  onDrained(taskId: string): void
  /**
   * Called when part of the network state was rebuilt after an error. That creates no new revision, so nodes need the
   * complete state again.
   */
  onRepaired(): void
}

/**
 * Keeps each node's overlay network state (`NetworkTables`) up to date. Also drains tasks: it delays stopping a
 * container until the nodes no longer route traffic to it.
 */
export class NetworkFeed {
  readonly #env: Env
  readonly #view: View
  readonly #listener: NetworkListener
  readonly #index: NetworkIndex
  readonly #drains: Drains
  readonly #errors: ErrorBoundary
  readonly #stopping = new AbortController()
  readonly #affected = new Set<string>()
  #cancelGathering: (() => void) | undefined

  constructor(env: Env, store: Store, listener: NetworkListener, sink?: FailureSink) {
    this.#env = env
    this.#view = store.view
    this.#listener = listener
    this.#errors = new ErrorBoundary(env, { sink, retry: (id) => this.#reread(id) })
    this.#index = new NetworkIndex(store.view, store.appliedIndex, this.#errors.tryKey)
    this.#drains = new Drains(env, (taskId) => listener.onDrained(taskId))
    void this.#build()
  }

  /** Creates the object that tracks which overlay network state has been sent to a node during one session. */
  newSet(nodeId: string): NetworkSet {
    return new NetworkSet(this.#index, nodeId)
  }

  /** Whether the task is still draining, in which case its node must not be told to stop it yet. */
  holds(task: Task): boolean {
    if (this.#index.isBuilt) return this.#drains.holds(task.id)
    return task.networks.length > 0 && needsDrain(task)
  }

  acknowledged(nodeId: string, revision: number): void {
    this.#drains.acknowledged(nodeId, revision)
  }

  onCommit(commit: Commit): void {
    const { nodeIds, draining, conflicts } = this.#index.onCommit(commit)
    for (const { nodeId, ownerId, claim } of conflicts)
      this.#env.log.warn({ node: nodeId, owner: ownerId, claim }, conflictText)
    if (!this.#index.isBuilt) return
    this.#drain(draining)
    for (const { table, id, before } of commit.changes) {
      if (table !== 'nodes') continue
      if (!this.#isUp(id)) this.#drains.lost(id)
      else if (before?.status.state === 'down') this.#drainReturned(id)
    }
    this.#markAffected(nodeIds)
  }

  #markAffected(nodeIds: Iterable<string>): void {
    for (const nodeId of nodeIds) this.#affected.add(nodeId)
    if (this.#affected.size === 0 || this.#cancelGathering !== undefined) return
    const delayMs = Math.min(this.#affected.size * gatherMsPerNode, maxGatherMs)
    this.#cancelGathering = this.#env.after(delayMs, () => this.#notify())
  }

  stop(): void {
    this.#stopping.abort()
    this.#cancelGathering?.()
    this.#drains.stop()
    this.#errors.stop()
  }

  /**
   * Rebuilds the network state of one object after an error. The ID may be that of a network, service, task or node.
   */
  #reread(id: string): void {
    const { networks, services, tasks, nodes } = this.#view
    const network = networks.get(id)
    const service = services.get(id)
    const task = tasks.get(id)
    const node = nodes.get(id)
    if (network !== undefined) this.#index.setNetwork(id, network)
    else if (service !== undefined) this.#index.setService(id, service)
    else if (task !== undefined) this.#index.setTask(id, task)
    else if (node !== undefined) this.#index.setNode(id, node)
    else return
    if (!this.#errors.isBackingOff(id)) this.#listener.onRepaired()
  }

  /**
   * Builds the overlay network state in slices, so as not to block the event loop. Each slice reads the latest version
   * of its objects from the store, and `onCommit` applies later changes.
   */
  async #build(): Promise<void> {
    const { signal } = this.#stopping
    const { services, nodes, tasks } = this.#view
    const index = this.#index
    await inSlices(this.#env, nodes.unsorted(), ({ id }) => index.setNode(id, nodes.get(id)), signal)
    await inSlices(this.#env, services.unsorted(), ({ id }) => index.setService(id, services.get(id)), signal)
    await inSlices(this.#env, tasks.unsorted(), ({ id }) => index.setTask(id, tasks.get(id)), signal)
    if (signal.aborted) return
    index.isBuilt = true
    this.#drain(tasks.by('phase', 'stopping').filter((task) => task.networks.length > 0 && needsDrain(task)))
    this.#markAffected(index.nodes.keys())
  }

  /** Starts draining tasks that the network tables have just taken out of load balancing. */
  #drain(tasks: readonly Task[]): void {
    if (tasks.length === 0) return
    const waitsFor = new Set<string>()
    for (const { id, serviceId } of tasks) {
      // A removed or stopped service has no other task to which the nodes could send its connections.
      const service = this.#view.services.get(serviceId)
      if (service === undefined || service.isStopped) continue
      for (const nodeId of this.#index.nodesThatKnow(id)) if (this.#isUp(nodeId)) waitsFor.add(nodeId)
    }
    this.#beginDrain(tasks, waitsFor)
  }

  /**
   * Called when a node that was down comes back. Its tasks may have been replaced in the meantime, but the node itself
   * still routes traffic to them, so they must be drained before they are stopped.
   */
  #drainReturned(nodeId: string): void {
    const tasks = [...this.#view.tasks.by('node', nodeId)]
    const left = tasks.filter((task) => task.networks.length > 0 && needsDrain(task))
    if (left.length > 0) this.#beginDrain(left, new Set([nodeId]))
  }

  #beginDrain(tasks: readonly Task[], waitsFor: ReadonlySet<string>): void {
    const draining = tasks.map(({ id, serviceId }) => {
      const service = this.#view.services.get(serviceId)
      const labels = service && this.#errors.tryKey(service.id, () => parseNetworkLabels(service.spec.Labels))
      return { id, delayMs: labels?.drainDelayMs ?? 0 }
    })
    this.#drains.begin(this.#index.revision, draining, waitsFor)
  }

  #isUp(nodeId: string): boolean {
    return this.#index.nodes.has(nodeId) && this.#view.nodes.get(nodeId)?.status.state !== 'down'
  }

  #notify(): void {
    this.#cancelGathering = undefined
    for (const nodeId of this.#affected) this.#listener.onTables(nodeId)
    this.#affected.clear()
  }
}
