import type { RaftLog } from './log.js'
import type { HardState, MemberId, Message, ReadState, Ready, SnapshotMetadata } from './types.js'

/** Collects the messages to send and the entries to save and apply, until the next `ready()` takes them. */
export class Outbox {
  readonly #log: RaftLog
  readonly #maxApplyBytes: number
  #takenTerm: number
  #takenVote: MemberId | undefined
  #snapshot: SnapshotMetadata | undefined
  #changesMembers = false
  #messages: Message[] = []
  #messagesAfterPersist: Message[] = []
  #readStates: ReadState[] = []

  /** @param onDisk the state that is already persisted, and need not be written again. */
  constructor(log: RaftLog, onDisk: HardState, maxApplyBytes: number) {
    this.#log = log
    this.#takenTerm = onDisk.term
    this.#takenVote = onDisk.votedFor
    this.#maxApplyBytes = maxApplyBytes
  }

  /** Whether a snapshot is waiting to be installed. */
  get hasSnapshot(): boolean {
    return this.#snapshot !== undefined
  }

  send(message: Message): void {
    if (maySendBeforePersist(message)) this.#messages.push(message)
    else this.#messagesAfterPersist.push(message)
  }

  install(snapshot: SnapshotMetadata): void {
    this.#snapshot = snapshot
  }

  /** Makes the next `Ready` write the commit index, which otherwise reaches the disk only with the next entry. */
  membersChanged(): void {
    this.#changesMembers = true
  }

  addReadStates(states: readonly ReadState[]): void {
    this.#readStates.push(...states)
  }

  /** Removes and returns all pending work, or undefined if there is none. */
  take(hardState: HardState): Ready | undefined {
    const { term, votedFor } = hardState
    const entries = this.#log.takeUnsaved()
    const committedEntries = this.#log.takeCommitted(this.#maxApplyBytes)
    const voteChanged = term !== this.#takenTerm || votedFor !== this.#takenVote
    const changesMembers = this.#changesMembers
    const mustPersist = voteChanged || changesMembers || entries.length > 0 || this.#snapshot !== undefined
    const idle =
      !mustPersist &&
      committedEntries.length === 0 &&
      this.#messages.length === 0 &&
      this.#messagesAfterPersist.length === 0 &&
      this.#readStates.length === 0
    if (idle) return undefined
    const ready: Ready = {
      mustPersist,
      changesMembers,
      hardState,
      snapshot: this.#snapshot,
      entries,
      messages: this.#messages,
      messagesAfterPersist: this.#messagesAfterPersist,
      committedEntries,
      readStates: this.#readStates,
      logEpoch: this.#log.epoch,
    }
    this.#takenTerm = term
    this.#takenVote = votedFor
    this.#snapshot = undefined
    this.#changesMembers = false
    this.#messages = []
    this.#messagesAfterPersist = []
    this.#readStates = []
    return ready
  }
}

/** Whether a message can be sent before the pending disk write, because it does not depend on that write. */
function maySendBeforePersist(message: Message): boolean {
  switch (message.type) {
    case 'append':
    case 'heartbeat':
    case 'heartbeatReply':
    case 'snapshot':
    case 'timeoutNow':
    case 'readIndex':
    case 'readIndexReply':
    case 'preVote':
    case 'preVoteReply':
      return true
    // A vote request waits for the disk too: voters rely on the log that it describes, which a crash could lose.
    case 'vote':
    case 'voteReply':
    case 'appendReply':
      return false
    default:
      return message satisfies never
  }
}
