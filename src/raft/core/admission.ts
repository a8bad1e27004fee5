import { findMember } from './membership.js'
import { RefusedMessageError, type MemberId, type Message, type RaftMembership } from './types.js'
import { isFromLeader } from './voting.js'

/** What a member knows when a message comes. */
export interface MemberView {
  readonly id: MemberId
  readonly term: number
  readonly leads: boolean
  readonly leaderId: MemberId | undefined
  readonly membership: RaftMembership
  readonly lastIndex: number
}

/** A witness answers. It neither leads nor asks for votes. */
const witnessTypes: ReadonlySet<Message['type']> = new Set([
  'preVoteReply',
  'voteReply',
  'appendReply',
  'heartbeatReply',
])
/** A witness learns of terms from candidates. So many elections in a row do not fail: it would use the terms up. */
const maxWitnessTermLead = 1000

/**
 * Refuses what no honest member sends. To refuse a message is as safe as to lose it.
 * @throws {RefusedMessageError}
 */
export function checkMessage(message: Message, receiver: MemberView): void {
  const { from, to, type, term } = message
  const { id, leads, leaderId, membership, lastIndex } = receiver
  if (to !== id) throw new RefusedMessageError(`a message for ${to} came to ${id}`)
  const sender = findMember(membership, from)
  // A follower's list may be old. A leader knows all members.
  if (leads && sender === undefined) throw new RefusedMessageError(`${from} is no member`)
  if (sender?.witness === true) {
    if (!witnessTypes.has(type)) throw new RefusedMessageError(`a witness may not send ${type}`)
    if (term > receiver.term + maxWitnessTermLead)
      throw new RefusedMessageError(`the witness names term ${term}`)
  }
  if (!isFromLeader(message)) return
  if (term === receiver.term && leaderId !== undefined && leaderId !== from) {
    throw new RefusedMessageError(`two leaders in term ${term}: ${leaderId} and ${from}`)
  }
  if (message.type === 'heartbeat' && message.commit > lastIndex && term >= receiver.term) {
    throw new RefusedMessageError(`told to commit ${message.commit}, but the log ends at ${lastIndex}`)
  }
}
