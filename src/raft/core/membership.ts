import {
  MembershipError,
  type MemberId,
  type SnapshotMetadata,
  type Member,
  type RaftMembership,
} from './types.js'

export type MembershipChange =
  | { readonly type: 'add'; readonly member: Member }
  | { readonly type: 'promote'; readonly id: MemberId }
  /** Replaces a member's `context`, the opaque string that holds its node ID and address. */
  | { readonly type: 'update'; readonly id: MemberId; readonly context: string }
  | { readonly type: 'remove'; readonly id: MemberId }

export const emptyMembership: RaftMembership = { members: [], removedIds: [] }

/** Whether the member counts towards the quorum for elections and commits. */
export function votes(member: Member): boolean {
  return member.kind === 'voter'
}

/** Whether the member can become leader. It must be a voter with the full state, so not a witness. */
export function mayLead(member: Member): boolean {
  return member.kind === 'voter' && member.witness !== true
}

/**
 * Returns the witness, a voter that stores no log data. A cluster may have only one, so that no quorum includes two
 * members without the data.
 */
export function findWitness(membership: RaftMembership): Member | undefined {
  return membership.members.find((member) => member.witness === true)
}

export function findPassiveWitness(membership: RaftMembership): Member | undefined {
  return membership.members.find((member) => member.passive === true)
}

export function findMember(membership: RaftMembership, id: MemberId): Member | undefined {
  return membership.members.find((member) => member.id === id)
}

export function voterIds(membership: RaftMembership): MemberId[] {
  return membership.members.filter(votes).map((member) => member.id)
}

/** Returns the size of a majority of `voterCount` voters. */
export function computeQuorum(voterCount: number): number {
  return Math.floor(voterCount / 2) + 1
}

/** Validates a change before it enters the log. @throws {MembershipError} if it is invalid. */
export function checkChange(membership: RaftMembership, change: MembershipChange): void {
  const id = change.type === 'add' ? change.member.id : change.id
  const member = findMember(membership, id)
  if (change.type === 'add') {
    if (member !== undefined) throw new MembershipError(`${id} is a member already`)
    if (membership.removedIds.includes(id)) throw new MembershipError(`${id} was removed and may not return`)
    const witness = findWitness(membership)
    if (change.member.witness === true && witness !== undefined) {
      throw new MembershipError(`${witness.id} is the witness already`)
    }
    return
  }
  if (member === undefined) throw new MembershipError(`${id} is not a member`)
  if (change.type === 'promote' && member.kind !== 'learner') {
    throw new MembershipError(`${id} is no learner`)
  }
  const leaders = membership.members.filter(mayLead)
  if (change.type === 'remove' && leaders.length === 1 && leaders[0]?.id === id) {
    throw new MembershipError(`${id} is the last voter that can lead`)
  }
}

/** Returns the membership after `change`. An invalid change is a no-op, so all members still get the same result. */
export function applyChange(membership: RaftMembership, change: MembershipChange): RaftMembership {
  try {
    checkChange(membership, change)
  } catch (error) {
    if (error instanceof MembershipError) return membership
    throw error
  }
  switch (change.type) {
    case 'add':
      return { ...membership, members: sortById([...membership.members, change.member]) }
    case 'promote':
      return replaceMember(membership, change.id, { kind: 'voter' })
    case 'update':
      return replaceMember(membership, change.id, { context: change.context })
    case 'remove':
      return {
        members: membership.members.filter((member) => member.id !== change.id),
        removedIds: [...membership.removedIds, change.id].sort(),
      }
    default:
      return change satisfies never
  }
}

function replaceMember(membership: RaftMembership, id: MemberId, changed: Partial<Member>): RaftMembership {
  const members = membership.members.map((member) => (member.id === id ? { ...member, ...changed } : member))
  return { ...membership, members }
}

function sortById(members: readonly Member[]): Member[] {
  return [...members].sort((a, b) => (a.id < b.id ? -1 : 1))
}

export function encodeChange(change: MembershipChange): Uint8Array {
  return Buffer.from(JSON.stringify(change))
}

/** @throws {Error} if the bytes are not a membership change, which means that the entry is corrupt. */
export function decodeChange(data: Uint8Array): MembershipChange {
  const change = JSON.parse(Buffer.from(data).toString()) as MembershipChange
  if (!isChange(change)) throw new Error('membership entry of an unknown kind')
  return change
}

function isChange(change: Partial<Record<string, unknown>> | null): boolean {
  switch (change?.type) {
    case 'add':
      return isMember(change.member)
    case 'update':
      return typeof change.id === 'string' && typeof change.context === 'string'
    case 'promote':
    case 'remove':
      return typeof change.id === 'string'
    default:
      return false
  }
}

/** Validates a member that was decoded from the network or the disk. */
export function isMember(value: unknown): value is Member {
  const { id, kind, context } = (value ?? {}) as Partial<Record<string, unknown>>
  return typeof id === 'string' && typeof context === 'string' && (kind === 'voter' || kind === 'learner')
}

/** Records the membership at every index that is still in the log. A change takes effect when it is committed. */
export class MembershipHistory {
  #versions: { readonly index: number; readonly membership: RaftMembership }[]

  constructor(start: SnapshotMetadata) {
    this.#versions = [{ index: start.index, membership: start.membership }]
  }

  get current(): RaftMembership {
    return this.#versions.at(-1)?.membership ?? emptyMembership
  }

  /** Returns the membership as of log index `index`, which must not have been compacted away. */
  at(index: number): RaftMembership {
    return this.#versions.findLast((version) => version.index <= index)?.membership ?? emptyMembership
  }

  apply(index: number, change: MembershipChange): void {
    this.#versions.push({ index, membership: applyChange(this.current, change) })
  }

  compact(index: number): void {
    const membership = this.at(index)
    this.#versions = [{ index, membership }, ...this.#versions.filter((version) => version.index > index)]
  }

  reset(start: SnapshotMetadata): void {
    this.#versions = [{ index: start.index, membership: start.membership }]
  }
}
