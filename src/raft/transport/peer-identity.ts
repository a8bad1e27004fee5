import { findMember, type MemberId, type RaftMembership } from '../core/index.js'
import { memberRemovedText, PeerClose } from './connection.js'
import type { Hello } from './frames.js'

/** The authenticated node at the other end of a connection. */
export interface PeerNode {
  readonly nodeId: string
  readonly isWitness: boolean
  /** Set for a former manager. Its connection is always refused, but it is told if it was removed from Raft. */
  readonly isDemoted?: boolean
}

/** The local member that accepts a connection. */
export interface Listener {
  readonly id: MemberId
  /**
   * Extracts the node ID from a Raft member's `context`, a string that holds its node ID and address. Returns undefined
   * if the string is malformed.
   */
  readonly nodeIdOf: (context: string) => string | undefined
}

/**
 * Checks that a connecting node may act as the Raft member that it claims to be. Returns the reason to refuse it, or
 * undefined. A manager may claim an unknown member ID, because our membership list may be out of date.
 */
export function findPeerRefusal(
  { from, to, context }: Pick<Hello, 'from' | 'to' | 'context'>,
  { nodeId, isWitness, isDemoted = false }: PeerNode,
  { id, nodeIdOf }: Listener,
  membership: RaftMembership,
): { readonly code: number; readonly reason: string } | undefined {
  if (to !== id) return { code: PeerClose.Refused, reason: `this is ${id}` }
  if (membership.removedIds.includes(from)) return { code: PeerClose.Removed, reason: memberRemovedText }
  if (isDemoted) return { code: PeerClose.Refused, reason: `${nodeId} is no longer a manager` }
  const known = findMember(membership, from)
  const isItself = from !== id && nodeIdOf(context) === nodeId
  if (!isItself || (known !== undefined && nodeIdOf(known.context) !== nodeId)) {
    return { code: PeerClose.Refused, reason: `the certificate is not of ${from}` }
  }
  // Refuse a witness that is not in our member list. A genuine witness never makes first contact; it only replies.
  if (isWitness && known?.witness !== true) {
    return { code: PeerClose.Refused, reason: `${from} is no witness that this member knows` }
  }
  return undefined
}
