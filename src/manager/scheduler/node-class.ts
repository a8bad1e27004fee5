import { getOrInsert } from '../../env/maps.js'
import { nodeKey, passesNodeFilters } from './filters/index.js'
import type { NodeSet } from './node-set.js'
import type { NodeInfo } from './node-info.js'
import { ranksByReservation, type Requirements } from './requirements.js'
import type { Node } from '../../model/objects.js'
import { spreadValue } from '../policy/placement.js'

/** To rank nodes by load, the reserved fraction of their CPU or memory is scaled to an integer from 0 to this value. */
const fractionSteps = 1000

/**
 * A leaf of the tree that spread preferences form: the eligible nodes that have the same value for every spread label,
 * such as all nodes in one zone. They are bucketed by task count or by the fraction of resources reserved.
 */
export class Leaf {
  readonly path: readonly string[]
  /**
   * A sparse array of node sets, indexed by load. Load is either a node's number of active tasks, or how much of its
   * CPU or memory is reserved, from 0 to 1000.
   */
  readonly buckets: (Set<NodeInfo> | undefined)[] = []
  size = 0

  constructor(path: readonly string[]) {
    this.path = path
  }

  *nodes(): Generator<NodeInfo> {
    for (const bucket of this.buckets) yield* bucket ?? []
  }

  add(state: NodeInfo, fullness: number): void {
    const bucket = this.buckets[fullness]
    if (bucket === undefined) this.buckets[fullness] = new Set([state])
    else bucket.add(state)
    this.size++
  }

  remove(state: NodeInfo, fullness: number): void {
    this.buckets[fullness]?.delete(state)
    this.size--
  }
}

interface NodeClassKey {
  readonly eligibilityVersion: number
  readonly leaf: Leaf | undefined
  readonly fullness: number
}

/**
 * A cached set of the nodes that meet some placement requirements (labels, platform, plugins, availability), however
 * busy they are. Services with the same requirements share one instance. Nodes are bucketed by load, so the emptiest or
 * fullest can be found without sorting. `sync` updates only the nodes that changed since its last call.
 */
export class NodeClass {
  readonly #nodes: NodeSet
  readonly #requirements: Requirements
  readonly #byReservation: boolean
  readonly #entries = new Map<NodeInfo, NodeClassKey>()
  readonly #leaves = new Map<string, Leaf>()
  #position = -1

  constructor(nodes: NodeSet, requirements: Requirements) {
    this.#nodes = nodes
    this.#requirements = requirements
    this.#byReservation = ranksByReservation(requirements.strategy)
  }

  /** The leaves of the spread tree, sorted by their label values. */
  leaves(): readonly Leaf[] {
    return [...this.#leaves.entries()].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, leaf]) => leaf)
  }

  /** Returns the node's group for spread placement, or undefined if the node does not meet the requirements. */
  getLeaf(state: NodeInfo): Leaf | undefined {
    return this.#entries.get(state)?.leaf
  }

  sync(): void {
    const { journal, journalStart } = this.#nodes
    const end = journalStart + journal.length
    if (this.#position < journalStart) {
      this.#entries.clear()
      this.#leaves.clear()
      for (const state of this.#nodes.nodes()) this.#update(state)
    } else {
      for (const state of journal.slice(this.#position - journalStart)) this.#update(state)
    }
    this.#position = end
  }

  #update(state: NodeInfo): void {
    const old = this.#entries.get(state)
    const fullness = this.#byReservation ? Math.floor(state.reservedFraction * fractionSteps) : state.active
    if (old?.eligibilityVersion === state.eligibilityVersion) {
      if (old.leaf === undefined || old.fullness === fullness) return
      old.leaf.remove(state, old.fullness)
      old.leaf.add(state, fullness)
      this.#entries.set(state, { ...old, fullness })
      return
    }
    old?.leaf?.remove(state, old.fullness)
    if (state.removed) {
      this.#entries.delete(state)
      return
    }
    const leaf = passesNodeFilters(state, this.#requirements)
      ? this.#leafAt(branchPath(this.#requirements, state.node))
      : undefined
    leaf?.add(state, fullness)
    this.#entries.set(state, { eligibilityVersion: state.eligibilityVersion, leaf, fullness })
  }

  #leafAt(path: readonly string[]): Leaf {
    const key = path.join('\0')
    return getOrInsert(this.#leaves, key, () => new Leaf(path))
  }
}

/** An LRU cache that maps each set of placement requirements to the nodes that meet them (a `NodeClass`). */
export class NodeClasses {
  readonly #nodes: NodeSet
  readonly #classes = new Map<string, NodeClass>()

  constructor(nodes: NodeSet) {
    this.#nodes = nodes
  }

  /** Returns the up-to-date class for `requirements`. */
  get(requirements: Requirements): NodeClass {
    const key = [
      nodeKey(requirements),
      ranksByReservation(requirements.strategy),
      ...requirements.spreadOver,
    ].join('\0')
    const nodeClass = this.#classes.get(key) ?? new NodeClass(this.#nodes, requirements)
    this.#classes.delete(key)
    this.#classes.set(key, nodeClass)
    const [oldest] = this.#classes.keys()
    if (this.#classes.size > maxClasses && oldest !== undefined) this.#classes.delete(oldest)
    nodeClass.sync()
    return nodeClass
  }
}

const maxClasses = 64

/** Returns the node's value for each label in the spread preferences. A missing label gives an empty string. */
export function branchPath({ spreadOver }: Pick<Requirements, 'spreadOver'>, node: Node): readonly string[] {
  return spreadOver.map((descriptor) => spreadValue(descriptor, node))
}
