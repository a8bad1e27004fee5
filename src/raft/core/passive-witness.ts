// The protocol of a passive witness: a voter without a process, whose state the other members read and write
// themselves (see `../bucket`). It has no clock, so it grants no lease. It has no log either, only the end of one.
import { raftRules as rules, type LogEnd } from './rules.js'
import type { MemberId, Message, MessageBody } from './types.js'
import { grantsVote, replyToStaleTerm } from './voting.js'

/** All that a passive witness remembers. `lastTerm` and `lastIndex` name the newest entry that it has acknowledged. */
export interface PassiveState extends LogEnd {
  readonly term: number
  readonly votedFor: MemberId | undefined
}

export const newPassiveState: PassiveState = { term: 0, votedFor: undefined, lastTerm: 0, lastIndex: 0 }

export interface PassiveStep {
  /** The same object if the message has changed nothing. Otherwise, it must be stored before the reply is delivered. */
  readonly state: PassiveState
  readonly reply: Message | undefined
}

/** Handles one message. Handling it again gives the same state, so a caller may repeat it after a failed write. */
export function stepPassive(before: PassiveState, message: Message): PassiveStep {
  const respond = (state: PassiveState, body: MessageBody | undefined, term = state.term): PassiveStep => ({
    state,
    reply: body && { from: message.to, to: message.from, term, ...body },
  })
  const grants = (state: PassiveState, request: Parameters<typeof grantsVote>[1]) =>
    grantsVote({ ...state, leaderId: undefined, log: state, rules }, request)

  if (message.term < before.term) return respond(before, replyToStaleTerm(message))
  // A pre-vote names a future term, so it must not raise our own.
  if (message.type === 'preVote') {
    const granted = grants(before, message)
    return respond(before, { type: 'preVoteReply', granted }, granted ? message.term : before.term)
  }

  const state = message.term > before.term ? { ...before, term: message.term, votedFor: undefined } : before
  if (message.type === 'vote') {
    const granted = grants(state, message)
    // A refusal promises nothing. Storing its term would only depose a leader that the candidate cannot replace.
    const next = granted && state.votedFor === undefined ? { ...state, votedFor: message.from } : before
    return respond(next, { type: 'voteReply', granted }, message.term)
  }
  if (message.type === 'heartbeat')
    return respond(state, { type: 'heartbeatReply', readSequence: message.readSequence })
  if (message.type === 'append') {
    // The leader sends only the position of an entry. The end never moves back, so the witness votes only for logs that
    // are at least as up to date as each one that it has acknowledged. That is all that Raft needs of a voter.
    const end = { lastIndex: message.prevIndex, lastTerm: message.prevTerm }
    const next = rules.isUpToDate(state, end) ? state : { ...state, ...end }
    return respond(next, { type: 'appendReply', refused: false, index: end.lastIndex })
  }
  return respond(before, undefined)
}
