import type { Entry, SnapshotMetadata } from '../core/index.js'
import { type RaftBatch, type LogState } from './log-storage.js'

/** Pure functions that apply `LogStorage` operations to a log that is held in memory. `WitnessLog` uses them. */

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
