import type { MemberId } from './types.js'

/** The position of a log's last entry. Voters use it to decide whether a candidate's log is up to date. */
export interface LogEnd {
  readonly lastIndex: number
  readonly lastTerm: number
}

/**
 * Raft's safety rules. They are injectable only so that the simulation can break them on purpose, and prove that it
 * detects the resulting faults.
 */
export interface Rules {
  /** Enforces one vote per term. It is checked only for real votes in the current term, not for pre-votes. */
  mayVote(votedFor: MemberId | undefined, leaderId: MemberId | undefined, candidateId: MemberId): boolean
  /** A member does not vote for a candidate whose log is behind its own. */
  isUpToDate(candidate: LogEnd, own: LogEnd): boolean
  /**
   * A leader may commit an entry by counting replicas only if the entry is from its own term. An older entry can still
   * be overwritten even if a majority has it, so it is only committed along with a later one.
   */
  mayCommit(entryTerm: number, leaderTerm: number): boolean
  /**
   * If true, the leader sends an entry to the witness (a tie-breaking voter that never leads) only after all voting
   * managers that are keeping up have it on disk. Otherwise, if the leader died, the witness could have a longer log
   * than the surviving manager and refuse to vote for it.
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
