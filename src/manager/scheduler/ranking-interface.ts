import type { NodeInfo } from './node-info.js'
import type { Requirements } from './requirements.js'

/** Input for the ranking of nodes for one group of tasks. */
export interface RankingView {
  readonly requirements: Requirements
  /** Tasks of the service that are meant to run on a node, now. */
  activeOf(state: NodeInfo): number
  /** Nodes with many failures of late, and how many. */
  readonly failures: ReadonlyMap<NodeInfo, number>
  /** The same for the same tasks, others for others. */
  readonly seed: string
}


/** Hands out the nodes of a leaf, best first. */
export interface Ranking {
  /** The best node that takes one more task. `used` must be called for it before the next call. */
  next(): NodeInfo | undefined
  /** The node that `next` gave has its task now. */
  used(state: NodeInfo): void
}

