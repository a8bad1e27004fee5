import { findMember, type MemberId, type RaftMembership } from '../core/index.js'
import { memberRemovedText, PeerClose } from './connection.js'
import type { Hello } from './frames.js'

/** The node at the other end of a connection, as its certificate and this node's knowledge of it say. */
export interface PeerNode {
  readonly nodeId: string
  readonly isWitness: boolean
}

/** Receives the messages of a connection. */
export interface Listener {
  readonly id: MemberId
  /** The node that a context names; undefined if it is malformed. */
  readonly nodeIdOf: (context: string) => string | undefined
}

/**
 * Why a node may not speak as the member that it names; undefined if it may. The list of members says which member a
 * node is. A manager may also be a member that the list does not know yet, because the list may be old.
 */
export function refusalOf(
  { from, to, context }: Pick<Hello, 'from' | 'to' | 'context'>,
  { nodeId, isWitness }: PeerNode,
  { id, nodeIdOf }: Listener,
  membership: RaftMembership,
): { readonly code: number; readonly reason: string } | undefined {
  if (to !== id) return { code: PeerClose.Refused, reason: `this is ${id}` }
  if (membership.removedIds.includes(from)) return { code: PeerClose.Removed, reason: memberRemovedText }
  const known = findMember(membership, from)
  const isItself = from !== id && nodeIdOf(context) === nodeId
  if (!isItself || (known !== undefined && nodeIdOf(known.context) !== nodeId)) {
    return { code: PeerClose.Refused, reason: `the certificate is not of ${from}` }
  }
  // It only answers, and who asked it knows it.
  if (isWitness && known?.witness !== true) {
    return { code: PeerClose.Refused, reason: `${from} is no witness that this member knows` }
  }
  return undefined
}
