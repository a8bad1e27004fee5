import type { SnapshotMetadata } from '../../../src/raft/core/index.js'
import type { Transport } from '../../../src/raft/index.js'
import {
  emptyLogState,
  type LogState,
  type LogStorage,
  type RaftBatch,
} from '../../../src/raft/log/log-storage.js'
import { applyBatch, compactState } from '../../../src/raft/log/memory-log.js'

/** A log that is kept only in memory. For tests and simulations. */
export class MemoryLog implements LogStorage {
  #state: LogState

  constructor(state: LogState = emptyLogState) {
    this.#state = state
  }

  /** The state that `load()` would return. It is never changed in place. */
  get state(): LogState {
    return this.#state
  }

  load(): Promise<LogState> {
    return Promise.resolve(this.#state)
  }

  save(batch: RaftBatch): Promise<void> {
    this.#state = applyBatch(this.#state, batch)
    return Promise.resolve()
  }

  stageSnapshot(snapshot: SnapshotMetadata | undefined): Promise<void> {
    this.#state = { ...this.#state, staged: snapshot }
    return Promise.resolve()
  }

  compact(snapshot: SnapshotMetadata): Promise<void> {
    this.#state = compactState(this.#state, snapshot)
    return Promise.resolve()
  }
}

/** A transport that sends nothing, for a single-member cluster. */
export const noTransport: Transport = {
  send: () => undefined,
  sendSnapshot: () => Promise.reject(new Error('this member has no transport')),
  updateMembers: () => undefined,
}
