/** Identifies a Raft member. Every join creates a new ID, and a removed ID is never reused. */
export type MemberId = string

/** `data` is for the state machine, `membership` holds a membership change, and `noop` starts a leader's term. */
export type EntryKind = 'data' | 'membership' | 'noop'

export interface Entry {
  /** The position in the log. Starts at 1, and has no gaps. */
  readonly index: number
  readonly term: number
  readonly kind: EntryKind
  /** Opaque to Raft. Must not change once proposed. */
  readonly data: Uint8Array
}

/** The state that must be on disk before a member replies. */
export interface HardState {
  readonly term: number
  readonly votedFor: MemberId | undefined
  /** The commit index. The stored value may lag, because a new commit index alone does not trigger a disk write. */
  readonly commit: number
}

/** Describes where the log starts. The entries up to `index` are in the state machine, and no longer in the log. */
export interface SnapshotMetadata {
  readonly index: number
  readonly term: number
  /** Members as of `index`. */
  readonly membership: RaftMembership
}

export type RaftRole = 'follower' | 'preCandidate' | 'candidate' | 'leader'

interface Envelope {
  readonly from: MemberId
  readonly to: MemberId
  /** The sender's term. A pre-vote carries the term in which the sender would campaign. */
  readonly term: number
}

export type MessageBody =
  | {
      readonly type: 'preVote' | 'vote'
      readonly lastIndex: number
      readonly lastTerm: number
      /** Set in a leadership transfer. Members then vote even if they have recently heard from a leader. */
      readonly force: boolean
    }
  | { readonly type: 'preVoteReply' | 'voteReply'; readonly granted: boolean }
  | {
      readonly type: 'append'
      readonly prevIndex: number
      readonly prevTerm: number
      readonly entries: readonly Entry[]
      readonly commit: number
    }
  /** On success, `index` is the last entry that matches the leader's log. A rejection echoes `prevIndex` instead. */
  | { readonly type: 'appendReply'; readonly refused: false; readonly index: number }
  | {
      readonly type: 'appendReply'
      readonly refused: true
      readonly index: number
      /** The last entry at or before `index` whose term is at most the append's `prevTerm`. The logs may match there. */
      readonly hintIndex: number
      readonly hintTerm: number
    }
  | { readonly type: 'heartbeat'; readonly commit: number; readonly readSequence: number }
  | { readonly type: 'heartbeatReply'; readonly readSequence: number }
  /** Carries only the snapshot's metadata. The transport streams the snapshot data after this message. */
  | { readonly type: 'snapshot'; readonly snapshot: SnapshotMetadata }
  | { readonly type: 'timeoutNow' }
  | { readonly type: 'readIndex'; readonly context: number }
  | { readonly type: 'readIndexReply'; readonly context: number; readonly index: number }

export type Message = Envelope & MessageBody
export type MessageOf<T extends MessageBody['type']> = Envelope & Extract<MessageBody, { type: T }>

/** The result of `readIndex(context)`: that read is linearizable once the state machine has applied `index`. */
export interface ReadState {
  readonly context: number
  readonly index: number
}

/**
 * Work for the driver, returned by `ready()`. The driver must:
 * 1. send `messages` before it applies entries, because a `snapshot` message refers to the current state machine;
 * 2. if `mustPersist`, write `snapshot`, `entries` and `hardState` in one transaction;
 * 3. apply `committedEntries` before the next `ready()`;
 * 4. once this write and all earlier ones are on disk, send `messagesAfterPersist` and call `advance(ready)`.
 * It may call `ready()` again during a write, but the writes must reach the disk in order.
 */
export interface Ready {
  readonly mustPersist: boolean
  /**
   * True if `hardState.commit` has passed a membership change. The driver must then finish the write before it does
   * anything else, because a restart derives the members from the commit index on disk.
   */
  readonly changesMembers: boolean
  readonly hardState: HardState
  /** A snapshot that replaces the whole log. The state machine must load the data that was sent with it. */
  readonly snapshot: SnapshotMetadata | undefined
  /** The entries to write. They overwrite the stored log, starting at the index of the first one. */
  readonly entries: readonly Entry[]
  readonly messages: readonly Message[]
  readonly messagesAfterPersist: readonly Message[]
  readonly committedEntries: readonly Entry[]
  readonly readStates: readonly ReadState[]
  /** `RaftLog.epoch` when this `Ready` was created. If it has changed since, entries were replaced in the meantime. */
  readonly logEpoch: number
}

/** The request was rejected and had no effect, because this member is not the leader or is transferring leadership. */
export class NotLeaderError extends Error {
  override readonly name = 'NotLeaderError'
  readonly leaderId: MemberId | undefined

  constructor(leaderId: MemberId | undefined, message = 'this member is not the leader') {
    super(message)
    this.leaderId = leaderId
  }
}

/** A membership change was rejected without effect, because it is invalid or not allowed yet. */
export class MembershipError extends Error {
  override readonly name = 'MembershipError'
}

/** A message was rejected without effect, because no correct member would send it. */
export class RefusedMessageError extends Error {
  override readonly name = 'RefusedMessageError'
}

/** A rule of the protocol was broken, so continuing could lose data. The member must stop. */
export class InvariantError extends Error {
  override readonly name = 'InvariantError'
}

export interface Member {
  readonly id: MemberId
  readonly kind: MemberKind
  /**
   * A witness receives the log without payloads, and never leads. It votes only for candidates that have every entry
   * it has acknowledged, so a member that lacks committed entries cannot win.
   */
  readonly witness?: true
  /**
   * Set for a witness without a process, whose state is an object in a bucket. Each message to it costs a request, so a
   * leader uses it only while the other voters lack a majority.
   */
  readonly passive?: true
  /** Identifies the member's node and address. Opaque to Raft. */
  readonly context: string
}

export interface RaftMembership {
  /** Sorted by ID. */
  readonly members: readonly Member[]
  /** The sorted IDs of former members. They can never rejoin. */
  readonly removedIds: readonly MemberId[]
}

/** A `voter` counts for votes and commits; a `learner` only receives the log, until it is promoted. */
export type MemberKind = 'voter' | 'learner'
