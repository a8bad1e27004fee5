import { findMember } from './membership.js'
import { RefusedMessageError, type MemberId, type Message, type RaftMembership } from './types.js'
import { isFromLeader } from './voting.js'

/** The receiver's state, as needed to validate an incoming message. */
export interface MemberView {
  readonly id: MemberId
  readonly term: number
  readonly leads: boolean
  readonly leaderId: MemberId | undefined
  readonly membership: RaftMembership
  readonly lastIndex: number
  /** Whether a leader has contradicted an entry that the receiver has committed. */
  readonly hasDiverged?: boolean
}

/**
 * The messages that a witness (a tie-breaking voter that stores no data) may send. It only replies, because it never
 * leads or campaigns.
 */
const witnessTypes: ReadonlySet<Message['type']> = new Set([
  'preVoteReply',
  'voteReply',
  'appendReply',
  'heartbeatReply',
])
/**
 * How far a witness's term may be ahead of the receiver's. The limit stops a malicious witness from exhausting the term
 * numbers. An honest witness stays below it, because in practice this many elections never fail in a row.
 */
const maxWitnessTermLead = 1000

export const divergedText = 'the leader lacks entries that this member has committed'

/**
 * Rejects a message that no correct member would send. This is safe, because Raft tolerates lost messages.
 * @throws {RefusedMessageError}
 */
export function checkMessage(message: Message, receiver: MemberView): void {
  const { from, to, type, term } = message
  const { id, leads, leaderId, membership, lastIndex } = receiver
  if (to !== id) throw new RefusedMessageError(`a message for ${to} came to ${id}`)
  const sender = findMember(membership, from)
  // Only a leader rejects unknown senders, because a follower's member list may be out of date.
  if (leads && sender === undefined) throw new RefusedMessageError(`${from} is no member`)
  if (sender?.witness === true) {
    if (!witnessTypes.has(type)) throw new RefusedMessageError(`a witness may not send ${type}`)
    if (term > receiver.term + maxWitnessTermLead)
      throw new RefusedMessageError(`the witness names term ${term}`)
  }
  if (!isFromLeader(message)) return
  if (receiver.hasDiverged === true) throw new RefusedMessageError(divergedText)
  if (term === receiver.term && leaderId !== undefined && leaderId !== from) {
    throw new RefusedMessageError(`two leaders in term ${term}: ${leaderId} and ${from}`)
  }
  if (message.type === 'heartbeat' && message.commit > lastIndex && term >= receiver.term) {
    throw new RefusedMessageError(`told to commit ${message.commit}, but the log ends at ${lastIndex}`)
  }
}
