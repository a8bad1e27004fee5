import { emptyMembership, type Entry, type HardState, type SnapshotMetadata } from '../core/index.js'

/** Everything that a member finds on its disk when it starts. */
export interface LogState {
  readonly hardState: HardState
  /** Where the log begins. */
  readonly snapshot: SnapshotMetadata
  /** A snapshot whose content was being installed when the member stopped. */
  readonly staged: SnapshotMetadata | undefined
  /** Consecutive entries, starting at `snapshot.index + 1`. */
  readonly entries: readonly Entry[]
}

export interface RaftBatch {
  readonly hardState: HardState
  /** If set, the log is discarded and restarts at this snapshot. Any staged snapshot is cleared too. */
  readonly snapshot?: SnapshotMetadata | undefined
  /** The entries to write. Any stored entries at or after `entries[0].index` are discarded first. */
  readonly entries: readonly Entry[]
}

/**
 * A member's durable storage. Writes are stored in call order, so callers need not wait for each one. A promise
 * resolves once its write, and every earlier one, would survive a power loss.
 */
export interface LogStorage {
  /** @throws if anything is missing or corrupt, because a member that has lost state must not participate. */
  load(): Promise<LogState>
  /** Stores all of the batch or nothing. */
  save(batch: RaftBatch): Promise<void>
  /**
   * Saves a snapshot's metadata before the state machine installs the snapshot. If the member crashes during the
   * install, it can then match its state to the right log on restart. Pass undefined to clear the saved metadata.
   */
  stageSnapshot(snapshot: SnapshotMetadata | undefined): Promise<void>
  /** Drops the log entries up to and including `snapshot.index`. They may be deleted from disk gradually. */
  compact(snapshot: SnapshotMetadata): Promise<void>
}

/** The state of a member that never wrote anything. */
export const emptyLogState: LogState = {
  hardState: { term: 0, votedFor: undefined, commit: 0 },
  snapshot: { index: 0, term: 0, membership: emptyMembership },
  staged: undefined,
  entries: [],
}
