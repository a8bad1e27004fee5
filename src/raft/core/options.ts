import type { Rules } from './rules.js'
import type { Entry, HardState, MemberId, SnapshotMetadata } from './types.js'

/** The persisted state that a Raft member loads at startup. */
export interface CoreState {
  readonly hardState: HardState
  readonly snapshot: SnapshotMetadata
  readonly entries: readonly Entry[]
  /** The index of the last log entry that was applied to the state machine. */
  readonly appliedIndex: number
}

export interface CoreOptions {
  readonly id: MemberId
  readonly state: CoreState
  /** Returns a uniform random integer in [0, bound). */
  readonly randomInt: (bound: number) => number
  /** A follower campaigns after a random timeout between this many ticks and twice as many. Default 10. */
  readonly electionTicks?: number
  /** The ticks between two heartbeats. Default 1. */
  readonly heartbeatTicks?: number
  readonly maxMessageBytes?: number
  readonly maxInflightMessages?: number
  readonly maxInflightBytes?: number
  /**
   * The maximum total size of the entries that one `ready()` call returns for applying, so that the event loop stays
   * responsive. A single entry may exceed it. Default 32 KiB.
   */
  readonly maxApplyBytes?: number
  /** Overrides Raft's safety rules. Only for tests that break them on purpose. */
  readonly rules?: Rules
}
