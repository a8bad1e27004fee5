import type { Env } from '../../../env/env.js'
import { inSlices } from '../../../env/turns.js'
import { networkLabelsOf } from '../../../model/network-labels.js'
import type { Task } from '../../../model/objects.js'
import type { Commit, Store, View } from '../../../store/store.js'
import { Drains } from './drains.js'
import { isStopping, NetworkIndex } from './network-index.js'
import { NetworkSet } from './network-set.js'

/**
 * Changes are gathered for longer when they concern more nodes: published ports concern all of them, and each message
 * costs the leader some 30 µs.
 */
const gatherMsPerNode = 0.1
const maxGatherMs = 250

const disputeText =
  "a node says that another node's address or key on the data path is its own: its containers are cut off from other nodes"

export interface NetworkListener {
  /** The node's network tables have changed. */
  onTables(nodeId: string): void
  /** The task can be stopped now. */
  onDrained(taskId: string): void
}

/** What nodes are told of the traffic between containers, and which containers have to wait for that before they stop. */
export class NetworkFeed {
  readonly #env: Env
  readonly #view: View
  readonly #listener: NetworkListener
  readonly #index: NetworkIndex
  readonly #drains: Drains
  readonly #stopping = new AbortController()
  readonly #concerned = new Set<string>()
  #cancelGathering: (() => void) | undefined
  /** Tasks that had to stop before the tables were there. */
  readonly #early = new Set<string>()

  constructor(env: Env, store: Store, listener: NetworkListener) {
    this.#env = env
    this.#view = store.view
    this.#listener = listener
    this.#index = new NetworkIndex(store.view, store.appliedIndex)
    this.#drains = new Drains(env, (taskId) => listener.onDrained(taskId))
    void this.#build()
  }

  /** What one session tells its node. */
  newSet(nodeId: string): NetworkSet {
    return new NetworkSet(this.#index, nodeId)
  }

  /** Whether the node of a task that has to stop must not hear of that yet. */
  holds(task: Task): boolean {
    if (this.#index.isBuilt) return this.#drains.holds(task.id)
    return task.networks.length > 0 && isStopping(task)
  }

  acknowledged(nodeId: string, revision: number): void {
    this.#drains.acknowledged(nodeId, revision)
  }

  onCommit(commit: Commit): void {
    const { nodeIds, draining, disputes } = this.#index.onCommit(commit)
    for (const { nodeId, ownerId, claim } of disputes)
      this.#env.log.warn({ node: nodeId, owner: ownerId, claim }, disputeText)
    if (!this.#index.isBuilt) {
      for (const { table, id, after } of commit.changes)
        if (table === 'tasks' && after !== undefined) this.#noteEarly(id, after)
      return
    }
    this.#drain(draining)
    for (const { table, id, before } of commit.changes) {
      if (table !== 'nodes') continue
      if (!this.#isUp(id)) this.#drains.lost(id)
      else if (before?.status.state === 'down') this.#drainReturned(id)
    }
    this.#concern(nodeIds)
  }

  #concern(nodeIds: Iterable<string>): void {
    for (const nodeId of nodeIds) this.#concerned.add(nodeId)
    if (this.#concerned.size === 0 || this.#cancelGathering !== undefined) return
    const delayMs = Math.min(this.#concerned.size * gatherMsPerNode, maxGatherMs)
    this.#cancelGathering = this.#env.after(delayMs, () => this.#tell())
  }

  stop(): void {
    this.#stopping.abort()
    this.#cancelGathering?.()
    this.#drains.stop()
  }

  /** Looks at each object as it is by then; commits meanwhile are noted as always. */
  async #build(): Promise<void> {
    const { signal } = this.#stopping
    const { services, nodes, tasks } = this.#view
    const index = this.#index
    await inSlices(this.#env, nodes.unsorted(), ({ id }) => index.setNode(id, nodes.get(id)), signal)
    await inSlices(this.#env, services.unsorted(), ({ id }) => index.setService(id, services.get(id)), signal)
    const setTask = ({ id }: Task) => {
      const task = tasks.get(id)
      index.setTask(id, task)
      if (task !== undefined) this.#noteEarly(id, task)
    }
    await inSlices(this.#env, tasks.unsorted(), setTask, signal)
    if (signal.aborted) return
    index.isBuilt = true
    this.#drain([...this.#early].flatMap((id) => tasks.get(id) ?? []).filter(isStopping))
    this.#early.clear()
    this.#concern(index.nodes.keys())
  }

  #noteEarly(id: string, task: Task): void {
    if (task.networks.length > 0 && isStopping(task)) this.#early.add(id)
  }

  /** These no longer serve, by the tables of this very revision. */
  #drain(tasks: readonly Task[]): void {
    if (tasks.length === 0) return
    const waitsFor = new Set<string>()
    for (const { id, serviceId } of tasks) {
      // Nothing balances over the containers of a service that is gone.
      if (this.#view.services.get(serviceId ?? '') === undefined) continue
      for (const nodeId of this.#index.nodesThatKnow(id)) if (this.#isUp(nodeId)) waitsFor.add(nodeId)
    }
    this.#beginDrain(tasks, waitsFor)
  }

  /** The node was away while its tasks were replaced. Until it has the new tables, it sends connections to them. */
  #drainReturned(nodeId: string): void {
    const tasks = [...this.#view.tasks.by('node', nodeId)]
    const left = tasks.filter((task) => task.networks.length > 0 && isStopping(task))
    if (left.length > 0) this.#beginDrain(left, new Set([nodeId]))
  }

  #beginDrain(tasks: readonly Task[], waitsFor: ReadonlySet<string>): void {
    const draining = tasks.map(({ id, serviceId }) => {
      const service = this.#view.services.get(serviceId ?? '')
      return { id, delayMs: service === undefined ? 0 : networkLabelsOf(service.spec.Labels).drainDelayMs }
    })
    this.#drains.begin(this.#index.revision, draining, waitsFor)
  }

  #isUp(nodeId: string): boolean {
    return this.#index.nodes.has(nodeId) && this.#view.nodes.get(nodeId)?.status.state !== 'down'
  }

  #tell(): void {
    this.#cancelGathering = undefined
    for (const nodeId of this.#concerned) this.#listener.onTables(nodeId)
    this.#concerned.clear()
  }
}
