import type { NodeInfo } from './node-info.js'
import type { Requirements } from './requirements.js'

export interface RankingView {
  readonly requirements: Requirements
  /** Returns the current number of the service's active tasks on a node. */
  activeOf(state: NodeInfo): number
  /** The failure counts of nodes with many recent failures. */
  readonly failures: ReadonlyMap<NodeInfo, number>
  /** Seed of the `random` strategy: the ID of the group's first task. */
  readonly seed: string
}

/** Returns the candidate nodes in one leaf of the spread tree, one at a time, best first. */
export interface Ranking {
  /** Returns the best node with room for one more task. Call `used` for it before calling `next` again. */
  next(): NodeInfo | undefined
  /** Reports that a task was placed on the node that `next` returned. */
  used(state: NodeInfo): void
}
