import { findMember, type MemberId, type RaftMembership } from '../core/index.js'
import { memberRemovedText, PeerClose } from './connection.js'
import type { Hello } from './frames.js'

/** The authenticated node at the other end of a connection. */
export interface PeerNode {
  readonly nodeId: string
  readonly isWitness: boolean
}

/** The local member that accepts a connection. */
export interface Listener {
  readonly id: MemberId
  /** Returns the node ID in a member's context, or undefined if the context is malformed. */
  readonly nodeIdOf: (context: string) => string | undefined
}

/**
 * Returns why a node may not act as the member that it names, or undefined if it may. The membership maps each member
 * to its node. A manager may also name an unknown member, because our membership may be out of date.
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
  // A witness only replies, so any member that it has reason to contact already knows it.
  if (isWitness && known?.witness !== true) {
    return { code: PeerClose.Refused, reason: `${from} is no witness that this member knows` }
  }
  return undefined
}
