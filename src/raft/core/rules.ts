import type { MemberId } from './types.js'

/** The position of a log's last entry. Elections compare it. */
export interface LogEnd {
  readonly lastIndex: number
  readonly lastTerm: number
}

/**
 * Raft's safety rules. They are injectable only so that the simulation can break them on purpose, and prove that it
 * detects the resulting faults.
 */
export interface Rules {
  /** Allows one vote per term. Applies only to real votes in the current term, not to pre-votes. */
  mayVote(votedFor: MemberId | undefined, leaderId: MemberId | undefined, candidateId: MemberId): boolean
  /** A member does not vote for a candidate whose log is behind its own. */
  isUpToDate(candidate: LogEnd, own: LogEnd): boolean
  /**
   * A leader commits by counting replicas only for entries of its own term. An older entry can still be replaced even
   * if a majority has it, so it is committed together with a later entry.
   */
  mayCommit(entryTerm: number, leaderTerm: number): boolean
  /**
   * If true, the leader sends entries to the witness only after the responsive managers have them. Otherwise, if the
   * leader died, the witness could be ahead of the remaining manager and refuse to vote for it.
   */
  readonly witnessWaits: boolean
}

export const raftRules: Rules = {
  mayVote(votedFor, leaderId, candidateId) {
    return votedFor === candidateId || (votedFor === undefined && leaderId === undefined)
  },
  isUpToDate(candidate, own) {
    if (candidate.lastTerm !== own.lastTerm) return candidate.lastTerm > own.lastTerm
    return candidate.lastIndex >= own.lastIndex
  },
  mayCommit(entryTerm, leaderTerm) {
    return entryTerm === leaderTerm
  },
  witnessWaits: true,
}
