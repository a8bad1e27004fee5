import type { RaftLog } from './log.js'
import type { MessageBody, MessageOf } from './types.js'

/** A follower's reply to an append, and its new commit index. */
export interface AppendResponse {
  readonly reply: Extract<MessageBody, { type: 'appendReply' }>
  readonly commit: number
}

/**
 * Appends a leader's entries if the log matches at `prevIndex`, and builds the reply.
 * @throws {InvariantError} if they would replace committed entries.
 */
export function handleAppend(log: RaftLog, message: MessageOf<'append'>): AppendResponse {
  const { prevIndex, prevTerm, entries } = message
  const { committed } = log
  if (prevIndex < committed) {
    // Committed entries are identical on all members, so tell the leader to continue from our commit index.
    return { reply: { type: 'appendReply', refused: false, index: committed }, commit: committed }
  }
  const lastIndex = log.tryAppend(prevIndex, prevTerm, entries)
  if (lastIndex === undefined) {
    const hint = log.findAtMost(prevIndex, prevTerm)
    const hints = { hintIndex: hint.index, hintTerm: hint.term }
    return { reply: { type: 'appendReply', refused: true, index: prevIndex, ...hints }, commit: committed }
  }
  const commit = Math.min(message.commit, lastIndex)
  return { reply: { type: 'appendReply', refused: false, index: lastIndex }, commit }
}

/**
 * Whether a leader's log differs from entries that this member has committed. Raft rules that out, unless a voter has
 * forgotten what it acknowledged, such as a witness that was restored from an earlier copy.
 */
export function contradictsCommitted(
  log: RaftLog,
  { prevIndex, prevTerm, entries }: MessageOf<'append'>,
): boolean {
  const differs = (index: number, term: number) =>
    index <= log.committed && (log.term(index) ?? term) !== term
  return differs(prevIndex, prevTerm) || entries.some(({ index, term }) => differs(index, term))
}
