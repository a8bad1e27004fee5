import type { LogEnd, Rules } from './rules.js'
import type { MemberId, Message, MessageBody, MessageOf } from './types.js'

/** The state that decides a vote. */
export interface Voter {
  readonly term: number
  readonly votedFor: MemberId | undefined
  readonly leaderId: MemberId | undefined
  readonly log: LogEnd
  readonly rules: Rules
}

/** Whether to grant a vote for the current term, or a pre-vote for the next one. */
export function grantsVote(voter: Voter, message: MessageOf<'vote' | 'preVote'>): boolean {
  const free =
    message.type === 'preVote'
      ? message.term > voter.term
      : voter.rules.mayVote(voter.votedFor, voter.leaderId, message.from)
  return free && voter.rules.isUpToDate(message, voter.log)
}

/** Returns the reply to a message from an earlier term, or undefined if it needs none. */
export function replyToStaleTerm({ type }: Message): MessageBody | undefined {
  switch (type) {
    case 'append':
    case 'heartbeat':
    case 'snapshot':
      // The sender is a stale leader, or our term advanced while we were partitioned. The reply carries our newer term,
      // so that leader steps down, and the next election brings both to the same term.
      return { type: 'appendReply', refused: false, index: 0 }
    case 'preVote':
      return { type: 'preVoteReply', granted: false }
    default:
      return undefined
  }
}

/** Whether only a leader sends this type of message. If so, its sender leads the message's term. */
export function isFromLeader({ type }: Message): boolean {
  return type === 'append' || type === 'heartbeat' || type === 'snapshot'
}
