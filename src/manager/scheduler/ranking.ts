// Chooses the best node among those that pass the filters, by the service's placement strategy
// (`skep.placement.strategy`): Docker's default, `spread`, `binpack` or `random`.
import { createHash } from 'node:crypto'
import { meetsAffinity } from './filters/load.js'
import { hasCapacity } from './filters/index.js'
import { Heap } from './heap.js'
import type { Leaf } from './node-class.js'
import type { NodeInfo } from './node-info.js'
import { ranksByReservation, type Requirements } from './requirements.js'

/**
 * Ranks a group of nodes by the service's placement strategy. `leaf` is the group that remains after splitting the
 * nodes by each `spread` placement preference.
 * @param others returns the nodes that have many recent failures or already run a task of the service.
 */
export function rankNodes(leaf: Leaf, view: RankingView, others: () => readonly NodeInfo[]): Ranking {
  const { strategy, preferredNodes } = view.requirements
  if (hasPreferences(view.requirements) || (preferredNodes !== undefined && strategy !== 'random')) {
    return new LeafRanking(view, [], () => [...leaf.nodes()])
  }
  if (strategy === 'random') return new RandomRanking(leaf, view)
  return new LeafRanking(view, freshNodes(leaf, view), others)
}

interface Ranked {
  readonly state: NodeInfo
  readonly failures: number
  /** Number of preferred affinities met, minus preferred anti-affinities violated. */
  readonly preferences: number
  readonly activeOfService: number
  /** 0 for one of `Requirements.preferredNodes`, and 1 for others. */
  readonly unpreferred: number
  /** The node's task count or the fraction of its resources that is reserved, depending on the strategy. */
  readonly fullness: number
}

/**
 * Ranks a group of nodes (see `rankNodes`). Nodes with fewer task failures come first, then those that meet more of the
 * preferred affinities. After that, `binpack` prefers nodes with more reserved resources. Spreading prefers nodes with
 * fewer tasks of the service, then less loaded ones (by task count, or by reservations with the `spread` strategy).
 *
 * The `fresh` nodes (see `freshNodes`) are already sorted by load, and are used first. The rest are put in a heap only
 * when those run out. All tasks being placed have the same requirements, so a node that cannot fit one of them is
 * dropped from the ranking.
 */
class LeafRanking implements Ranking {
  readonly #view: RankingView
  readonly #fresh: Iterator<NodeInfo>
  readonly #used: NodeInfo[] = []
  readonly #others: () => readonly NodeInfo[]
  /** With `binpack`, the node that is being filled. */
  #filling: NodeInfo | undefined
  #heap: Heap<Ranked> | undefined

  constructor(view: RankingView, fresh: Iterable<NodeInfo>, others: () => readonly NodeInfo[]) {
    this.#view = view
    this.#others = others
    this.#fresh = fresh[Symbol.iterator]()
  }

  next(): NodeInfo | undefined {
    if (this.#heap === undefined) {
      const state = this.#nextFresh()
      if (state !== undefined) return state
      const rest = new Set([...this.#others(), ...this.#used])
      this.#heap = new Heap(
        Array.from(rest, (other) => this.#rank(other)),
        this.#view.requirements.strategy === 'binpack' ? fullerFirst : emptierFirst,
      )
    }
    for (let ranked = this.#heap.pop(); ranked !== undefined; ranked = this.#heap.pop()) {
      if (hasCapacity(ranked.state, this.#view.requirements)) return ranked.state
    }
    return undefined
  }

  used(state: NodeInfo): void {
    if (this.#heap !== undefined) this.#heap.push(this.#rank(state))
    else if (this.#view.requirements.strategy === 'binpack') this.#filling = state
    else this.#used.push(state)
  }

  #nextFresh(): NodeInfo | undefined {
    const { requirements } = this.#view
    if (this.#filling !== undefined && hasCapacity(this.#filling, requirements)) return this.#filling
    const { value } = this.#fresh.next() as IteratorResult<NodeInfo, undefined>
    return value
  }

  #rank(state: NodeInfo): Ranked {
    const { requirements, failures, replaced } = this.#view
    return {
      state,
      failures: failures.get(state.node.id) ?? 0,
      preferences: hasPreferences(requirements) ? preferencesMet(state, requirements) : 0,
      activeOfService: this.#view.countActive(state),
      unpreferred: Number(requirements.preferredNodes?.has(state.node.id) !== true),
      fullness: ranksByReservation(requirements.strategy)
        ? state.reservedFraction
        : state.active - (replaced.get(state) ?? 0),
    }
  }
}

/** Yields the nodes with free capacity, no failures and (unless the strategy is `binpack`) no task of the service. */
function* freshNodes(leaf: Leaf, view: RankingView): Generator<NodeInfo> {
  const packs = view.requirements.strategy === 'binpack'
  for (const bucket of packs ? leaf.buckets.toReversed() : leaf.buckets) {
    for (const state of replacedFirst(bucket, view)) {
      if ((!packs && view.countActive(state) > 0) || view.failures.has(state.node.id)) continue
      if (hasCapacity(state, view.requirements)) yield state
    }
  }
}

/** Yields a bucket's nodes, starting with those whose task is being replaced, because they will soon be emptier. */
function* replacedFirst(
  bucket: ReadonlySet<NodeInfo> | undefined,
  { replaced }: RankingView,
): Generator<NodeInfo> {
  for (const state of replaced.keys()) if (bucket?.has(state) === true) yield state
  for (const state of bucket ?? []) if (!replaced.has(state)) yield state
}

function hasPreferences({ preferredAffinity, preferredAntiAffinity }: Requirements): boolean {
  return preferredAffinity.length + preferredAntiAffinity.length > 0
}

/** Counts the preferred affinities that a node meets, minus the preferred anti-affinities that it violates. */
export function preferencesMet(state: NodeInfo, requirements: Requirements): number {
  const { preferredAffinity, preferredAntiAffinity } = requirements
  const met = preferredAffinity.filter((target) => meetsAffinity(state, target, requirements)).length
  return met - preferredAntiAffinity.filter(({ services }) => state.runsAnyService(services)).length
}

function byFailures(a: Ranked, b: Ranked): number {
  return a.failures - b.failures || b.preferences - a.preferences
}

function emptierFirst(a: Ranked, b: Ranked): boolean {
  const difference =
    byFailures(a, b) ||
    a.activeOfService - b.activeOfService ||
    a.unpreferred - b.unpreferred ||
    a.fullness - b.fullness ||
    a.state.order - b.state.order
  return difference < 0
}

function fullerFirst(a: Ranked, b: Ranked): boolean {
  const difference =
    byFailures(a, b) ||
    a.unpreferred - b.unpreferred ||
    b.fullness - a.fullness ||
    a.state.order - b.state.order
  return difference < 0
}

/**
 * Picks uniformly among the nodes that fit. Nodes with many recent failures are used only if no other fits. The seed
 * comes from a task ID, so the same cluster state gives the same choice.
 */
class RandomRanking implements Ranking {
  readonly #view: RankingView
  #seed: Buffer
  /** The remaining candidate nodes, in two pools: first those with few or no recent task failures, then the rest. */
  readonly #pools: NodeInfo[][]

  constructor(leaf: Leaf, view: RankingView) {
    this.#view = view
    this.#seed = createHash('sha256').update(view.seed).update(leaf.path.join('\0')).digest()
    const good: NodeInfo[] = []
    const failing: NodeInfo[] = []
    for (const state of leaf.nodes()) {
      if (view.failures.has(state.node.id)) failing.push(state)
      else good.push(state)
    }
    this.#pools = [good, failing]
  }

  next(): NodeInfo | undefined {
    for (const pool of this.#pools) {
      while (pool.length > 0) {
        const at = this.#draw(pool.length)
        const state = pool[at]
        if (state !== undefined && hasCapacity(state, this.#view.requirements)) return state
        // The node has no capacity for this task, so it has none for the rest of the group either. Remove it.
        const last = pool.pop()
        if (last !== undefined && at < pool.length) pool[at] = last
      }
    }
    return undefined
  }

  used(): void {
    // Nothing to do: a node that received a task remains a candidate for the next one.
  }

  /** Returns a pseudo-random integer below `bound`. */
  #draw(bound: number): number {
    this.#seed = createHash('sha256').update(this.#seed).digest()
    return this.#seed.readUInt32LE(0) % bound
  }
}

export interface RankingView {
  readonly requirements: Requirements
  /** Returns the current number of the service's active tasks on a node, without those that are being replaced. */
  countActive(state: NodeInfo): number
  /** The nodes with tasks of the service that are being replaced, with the number of these. */
  readonly replaced: ReadonlyMap<NodeInfo, number>
  /** The IDs of the nodes on which this service has recently failed many times, with the number of failures on each. */
  readonly failures: ReadonlyMap<string, number>
  /** Seed of the `random` placement strategy: the ID of the first task in the group being scheduled. */
  readonly seed: string
}

/** Yields candidate nodes, best first, from one group of nodes with the same spread label values. */
export interface Ranking {
  /** Returns the best node with capacity for one more task. Call `used` for it before calling `next` again. */
  next(): NodeInfo | undefined
  /** Reports that a task was placed on the node that `next` returned. */
  used(state: NodeInfo): void
}
