// The inputs of the pure decisions about a pair.
import type { PairState, StandbyPair } from '../../../model/objects.js'
import type { DatabaseReport } from '../calls.js'

export type StoredPair = PairState & Pick<StandbyPair, 'createdAtMs' | 'proof' | 'notes'>

/** The leader's view of one replica. */
export interface PairMember {
  /**
   * - `starting`: its task is on its way, and follows no failure.
   * - `leaving`: it has no task that should run on a node that is up.
   * - `replaced`: an update or a restart stops its task, and the next one waits on the same node.
   * - `held`: a backup or a restore keeps it down on purpose.
   */
  readonly task: 'starting' | 'running' | 'leaving' | 'replaced' | 'held'
  /** The node with its data. Absent if it never ran, or a user has given that data up. */
  readonly dataNodeId?: string | undefined
  /** Absent while its node does not answer, or it has no container. */
  readonly report?: DatabaseReport | undefined
  readonly address?: string | undefined
}

export interface Members {
  readonly primary: PairMember
  readonly standby: PairMember
}
