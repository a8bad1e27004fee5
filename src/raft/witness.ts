import type { Env } from '../env/env.js'
import type { RaftDriverOptions } from './driver-options.js'
import { RaftDriver } from './driver.js'
import type { StagedState, StateMachine } from './interfaces.js'

/**
 * Number of entries between log compactions. The witness retains the last `keptEntries`, so that a leader can still
 * find the point where their logs match.
 */
const compactEvery = 64
const keptEntries = 16

/** The empty state machine of a witness. Throws if it receives a payload. */
class WitnessMachine implements StateMachine {
  readonly appliedIndex: number
  readonly #onApplied: (index: number) => void

  constructor(appliedIndex: number, onApplied: (index: number) => void) {
    this.appliedIndex = appliedIndex
    this.#onApplied = onApplied
  }

  /** @throws {Error} if the entry has a payload. */
  apply(index: number, _term: number, data: Uint8Array): void {
    if (data.byteLength > 0) throw new Error('a witness takes no payloads')
    this.#onApplied(index)
  }

  snapshot(): AsyncIterable<Uint8Array> {
    throw new Error('a witness has nothing to send')
  }

  async restore(_snapshot: unknown, content: AsyncIterable<Uint8Array>): Promise<StagedState> {
    for await (const piece of content) {
      if (piece.byteLength > 0) throw new Error('a witness takes no state')
    }
    return { install: () => Promise.resolve(), discard: () => undefined }
  }
}

/**
 * Starts a witness: a member that votes and acknowledges entries, but never leads and stores no payloads. The leader
 * must have added it with `addWitness`.
 * @throws the same errors as `RaftDriver.start`.
 */
export async function startWitness(
  env: Env,
  options: Omit<RaftDriverOptions, 'stateMachine' | 'bootstrap' | 'logEntriesForSlowFollowers'>,
): Promise<RaftDriver> {
  const { snapshot } = await options.storage.load()
  const running: { driver?: RaftDriver } = {}
  let applied = 0
  const onApplied = (index: number) => {
    applied++
    // Compaction errors need no handling here: a failed disk write stops the Raft member and calls `onFatal`.
    if (applied % compactEvery === 0) void running.driver?.compactTo(index)
  }
  running.driver = await RaftDriver.start(env, {
    ...options,
    stateMachine: new WitnessMachine(snapshot.index, onApplied),
    logEntriesForSlowFollowers: keptEntries,
  })
  return running.driver
}
