import { groupBy } from '../../env/group-by.js'
import { addTo } from '../../env/maps.js'
import type { Task, TaskVolume } from '../../model/objects.js'
import type { GenericResource } from '../../model/spec/index.js'
import { claimGenerics } from '../policy/generic-resources.js'
import { type Leaf, type NodeClass, type NodeClasses, branchPath } from './node-class.js'
import type { NodeSet } from './node-set.js'
import type { NodeInfo } from './node-info.js'
import { type RankingView, type Ranking, rankNodes } from './ranking.js'
import type { Requirements } from './requirements.js'
import { branchAt, distribute, newBranch } from './spread.js'

/** A task and the node chosen for it. */
export interface TaskPlacement {
  readonly task: Task
  readonly nodeId: string
  readonly generics: readonly GenericResource[]
  readonly volumes: readonly TaskVolume[]
}

interface ServiceState {
  /** The number of recent failures of the service on each node that has many, by node ID. See `Failures.of`. */
  readonly failures: ReadonlyMap<string, number>
  /** The service's tasks that are being replaced, which spreading ignores. See `Replacements.listReplaced`. */
  readonly replaced: readonly Task[]
}

/**
 * Chooses nodes for a group of tasks with the same service and spec version, and therefore the same requirements. The
 * object can be reused for more tasks, as long as nothing else has changed the nodes.
 */
export class GroupPlan {
  readonly #nodes: NodeSet
  readonly #view: RankingView
  readonly #root = newBranch()
  #queue: Task[] = []
  #placements: TaskPlacement[] = []
  #version: number

  constructor(
    nodes: NodeSet,
    classes: NodeClasses,
    requirements: Requirements,
    { failures, replaced }: ServiceState,
    seed: string,
  ) {
    this.#nodes = nodes
    const { serviceId } = requirements
    const leaving = new Map<NodeInfo, number>()
    for (const { nodeId = '' } of replaced) {
      const state = nodes.get(nodeId)
      if (state !== undefined) addTo(leaving, state, 1)
    }
    const countActive = (state: NodeInfo) => state.countActive(serviceId) - (leaving.get(state) ?? 0)
    this.#view = { requirements, countActive, replaced: leaving, failures, seed }
    this.#growTree(classes.get(requirements))
    this.#version = nodes.version
  }

  /** Whether this plan is still valid. If anything else has changed the nodes, create a new `GroupPlan`. */
  get isCurrent(): boolean {
    return this.#version === this.#nodes.version
  }

  /**
   * Places as many of `tasks` as possible, in order, and adds them to their nodes' load.
   * @returns the placements, leaving out tasks for which no node was found.
   */
  place(tasks: readonly Task[]): readonly TaskPlacement[] {
    this.#queue = tasks.toReversed()
    this.#placements = []
    distribute(this.#root, tasks.length)
    this.#version = this.#nodes.version
    return this.#placements
  }

  /** Builds the tree of spread preferences, such as zones and racks. Each leaf ranks its own nodes. */
  #growTree(nodeClass: NodeClass): void {
    const { requirements, failures } = this.#view
    const active = () => this.#nodes.activeByNode(requirements.serviceId)
    // `others` groups by leaf the nodes that already run the service or have failed it. Most rankings never need these
    // nodes, so the grouping is lazy.
    const failing = () => [...failures.keys()].flatMap((nodeId) => this.#nodes.get(nodeId) ?? [])
    let byLeaf: ReadonlyMap<Leaf | undefined, readonly NodeInfo[]> | undefined
    const others = () =>
      (byLeaf ??= groupBy([...active().keys(), ...failing()], (state) => nodeClass.getLeaf(state)))
    for (const leaf of nodeClass.leaves()) {
      const ranking = rankNodes(leaf, this.#view, () => others().get(leaf) ?? [])
      branchAt(this.#root, leaf.path, 0).leaf = { place: (count) => this.#placeOnLeaf(ranking, count) }
    }
    if (requirements.spreadOver.length === 0) return
    for (const state of active().keys())
      branchAt(this.#root, branchPath(requirements, state.node), this.#view.countActive(state))
  }

  #placeOnLeaf(ranking: Ranking, count: number): number {
    for (let placed = 0; placed < count; placed++) {
      const state = ranking.next()
      const task = this.#queue.at(-1)
      if (state === undefined || task === undefined) return placed
      const generics = claimGenerics(state.freeGenerics, this.#view.requirements.generics) ?? []
      this.#queue.pop()
      const { mounts, volumes: all } = this.#view.requirements
      const volumes = mounts.length === 0 ? noVolumes : (all.claim(task, mounts, state.node) ?? noVolumes)
      this.#placements.push({ task, nodeId: state.node.id, generics, volumes })
      this.#nodes.assume(task, state.node.id, generics)
      ranking.used(state)
    }
    return count
  }
}

const noVolumes: readonly TaskVolume[] = []
