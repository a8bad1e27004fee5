import { applyChange, decodeChange, encodeChange, type MembershipChange } from '../core/membership.js'
import type { Entry, MemberId, RaftMembership } from '../core/types.js'
import type { LogState, LogStorage } from './log-storage.js'
import { openLog } from './open-log.js'

/**
 * Rewrites the log so that `id` is the only voter, to recover from a permanent loss of quorum. Call it before the
 * member starts; it is idempotent. All entries are kept and count as committed, because any of them may have been
 * acknowledged.
 * Behaviour: moby/swarmkit manager/state/raft, readWAL with forceNewCluster, which drops uncommitted entries.
 * @param appliedIndex the last index that the state machine holds.
 * @throws {Error} if the log records that this member was removed.
 */
export async function formNewCluster(
  storage: LogStorage,
  appliedIndex: number,
  id: MemberId,
  context: string,
): Promise<void> {
  const state = await openLog(storage, appliedIndex, id, undefined)
  const membership = lastMembership(state)
  if (membership.removedIds.includes(id)) {
    throw new Error(`the log says that this manager, ${id}, was removed from the cluster`)
  }
  const changes = listChangesToSoleVoter(membership, id, context)
  const lastIndex = state.entries.at(-1)?.index ?? state.snapshot.index
  const term = Math.max(state.hardState.term, state.entries.at(-1)?.term ?? state.snapshot.term)
  const entries = changes.map((change, at): Entry => {
    return { index: lastIndex + 1 + at, term, kind: 'membership', data: encodeChange(change) }
  })
  await storage.save({
    hardState: { term, votedFor: undefined, commit: lastIndex + entries.length },
    entries,
  })
}

/** Returns the membership after all entries of the log, committed or not. */
function lastMembership({ snapshot, entries }: LogState): RaftMembership {
  return entries
    .filter(({ kind }) => kind === 'membership')
    .reduce((membership, { data }) => applyChange(membership, decodeChange(data)), snapshot.membership)
}

/**
 * Lists the changes that make `id` the only voter. It is added or promoted before the others are removed, because the
 * last voter cannot be removed.
 */
function listChangesToSoleVoter(
  { members }: RaftMembership,
  id: MemberId,
  context: string,
): readonly MembershipChange[] {
  const self = members.find((member) => member.id === id)
  const own: MembershipChange[] = []
  if (self === undefined) own.push({ type: 'add', member: { id, kind: 'voter', context } })
  else if (self.kind === 'learner') own.push({ type: 'promote', id })
  if (self !== undefined && self.context !== context) own.push({ type: 'update', id, context })
  const others = members.filter((member) => member.id !== id)
  return [...own, ...others.map((member): MembershipChange => ({ type: 'remove', id: member.id }))]
}
