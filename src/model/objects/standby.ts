import type { Meta } from './meta.js'

/**
 * Says which of a service's two replicas is the primary database (`skep.standby`). The ID is the service's name,
 * because the record must last as long as the data, which outlives the service.
 */
export interface StandbyPair extends Meta, PairState {
  /** What the replicas last reported about themselves. Only for the status. */
  readonly notes?: readonly ReplicaNote[]
  /** Absent until the leader has first judged the heartbeats. */
  readonly proof?: Proof | undefined
}

/**
 * The result of the recent heartbeats. Only `fresh` counts as protected.
 * - `no-commit`: the primary has committed none.
 * - `no-replay`: no synchronous standby that answers has replayed one.
 * - `no-room`: the standby's disk is full.
 * - `other-settings`: the standby lacks the primary's latest configuration files.
 */
export type Proof = 'fresh' | 'no-commit' | 'no-replay' | 'no-room' | 'other-settings'

export interface PairState {
  /** Grows with each change of the other fields. Orders and reports quote it, so that late ones have no effect. */
  readonly epoch: number
  /** Counts the primaries. 0 until the files of both replicas have shown which one is the first. */
  readonly generation: number
  readonly primarySlot: PairSlot
  /** Set from the choice of a new primary until its server accepts writes. */
  readonly isPromoting?: true | undefined
  /**
   * - `off`: the primary commits alone.
   * - `starting`: it is told to wait for the standby, which may still lack earlier commits.
   * - `on`: the standby has every acknowledged commit, so it may be promoted.
   */
  readonly sync: 'off' | 'starting' | 'on'
  /** The node with the standby's files that `sync` is about. */
  readonly standbyNodeId?: string | undefined
  /**
   * When a restore last replaced the primary's files. Absent if none has since the pair was created. The replicas mark
   * their files with this time, and a standby with another mark copies the database again.
   */
  readonly historyMs?: number | undefined
  /** Set from the moment at which the swarm's state went back, until the replicas have shown which is the primary. */
  readonly isUnconfirmed?: true | undefined
}

export type PairSlot = 1 | 2

export interface ReplicaNote {
  readonly slot: PairSlot
  readonly isCloning?: true
  /** Why the replica cannot follow its order. */
  readonly fault?: string
  /** The directory in the container with earlier databases whose commits the primary may lack. Absent if it has none. */
  readonly keptPath?: string
  /** A role or database whose commits do not wait for the standby, such as `role reports`. */
  readonly asyncCommitter?: string
  /** A switch would lose these: replication slots, or the rows of unlogged tables. */
  readonly unreplicated?: readonly ('slots' | 'unlogged')[]
}
