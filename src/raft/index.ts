/**
 * Raft consensus: replicates a log of opaque entries to all managers, and applies it to a state machine. `RaftDriver`
 * is the entry point.
 */

export {
  MembershipError,
  NotLeaderError,
  type Entry,
  type Member,
  type MemberId,
  type RaftMembership,
  type Message,
  type MessageOf,
  type SnapshotMetadata,
} from './core/index.js'
export { type RaftDriverOptions } from './driver-options.js'
export { RaftDriver } from './driver.js'
export {
  type MemberStatus,
  type RaftStatus,
  type StagedState,
  type StateMachine,
  type Transport,
} from './interfaces.js'
export type { RaftBatch, LogState, LogStorage } from './log/log-storage.js'
export { formNewCluster } from './log/new-cluster.js'
export { raftLogChain, raftLogSchema, SqliteLog } from './log/sqlite-log.js'
export { WitnessLog, type WholeFile } from './log/witness-log.js'
export { NoLeaderError } from './reads.js'
export { startWitness } from './witness.js'
export { decodeMemberContext, encodeMemberContext, type MemberContext } from './member-context.js'
