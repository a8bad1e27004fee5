import type { Entry, SnapshotMetadata } from '../core/index.js'
import { emptyLogState, type RaftBatch, type LogState, type LogStorage } from './log-storage.js'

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

export function applyBatch(state: LogState, batch: RaftBatch): LogState {
  const { hardState } = batch
  if (batch.snapshot !== undefined) {
    return { hardState, snapshot: batch.snapshot, staged: undefined, entries: batch.entries }
  }
  const first = batch.entries[0]
  if (first === undefined) return { ...state, hardState }
  const kept: readonly Entry[] = state.entries.slice(0, Math.max(0, first.index - state.snapshot.index - 1))
  return { ...state, hardState, entries: [...kept, ...batch.entries] }
}

export function compactState(state: LogState, snapshot: SnapshotMetadata): LogState {
  if (snapshot.index <= state.snapshot.index) return state
  return { ...state, snapshot, entries: state.entries.filter((entry) => entry.index > snapshot.index) }
}
