import { createHash } from 'node:crypto'
import { hasRoom } from './filters/index.js'
import type { Leaf } from './node-class.js'
import type { NodeInfo } from './node-info.js'
import type { RankingView, Ranking } from './ranking-interface.js'

/**
 * Picks uniformly among the nodes that fit. Nodes with many recent failures are used only if no other fits. The seed
 * comes from a task ID, so the same cluster state gives the same choice.
 */
export class RandomRanking implements Ranking {
  readonly #view: RankingView
  readonly #seed: Buffer
  /** The remaining candidate nodes, in two pools: first those with few or no recent task failures, then the rest. */
  readonly #pools: NodeInfo[][]
  #draws = 0

  constructor(leaf: Leaf, view: RankingView) {
    this.#view = view
    this.#seed = createHash('sha256').update(view.seed).update(leaf.path.join('\0')).digest()
    const good: NodeInfo[] = []
    const failing: NodeInfo[] = []
    for (const state of leaf.nodes()) (view.failures.has(state) ? failing : good).push(state)
    this.#pools = [good, failing]
  }

  next(): NodeInfo | undefined {
    for (const pool of this.#pools) {
      while (pool.length > 0) {
        const at = this.#draw(pool.length)
        const state = pool[at]
        if (state !== undefined && hasRoom(state, this.#view.requirements)) return state
        // The node has no room for this task, so it has none for the rest of the group either. Remove it.
        const last = pool.pop()
        if (last !== undefined && at < pool.length) pool[at] = last
      }
    }
    return undefined
  }

  used(): void {
    // Nothing to do: a node that received a task remains a candidate for the next one.
  }

  /** Returns a pseudo-random integer below `bound` (SplitMix32 over the seed). */
  #draw(bound: number): number {
    let z = (this.#seed.readUInt32LE(0) + Math.imul(++this.#draws, 0x9e3779b9)) >>> 0
    z = Math.imul(z ^ (z >>> 16), 0x85ebca6b)
    z = Math.imul(z ^ (z >>> 13), 0xc2b2ae35)
    return Math.floor((((z ^ (z >>> 16)) >>> 0) / 2 ** 32) * bound)
  }
}
