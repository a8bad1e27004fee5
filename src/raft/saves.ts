import { Condition } from '../env/condition.js'
import type { Ready } from './core/index.js'
import type { LogStorage } from './log/log-storage.js'

interface PendingSave {
  readonly ready: Ready
  saved: boolean
}

export interface SavesHost {
  /** Called when a write has reached the disk. `takeDone` may then have another completed `Ready` to return. */
  readonly onSaved: () => void
  readonly onFailed: (error: unknown) => void
}

/**
 * Tracks the Raft log's disk writes for `RaftDriver`, and reports their completion in order. Each write belongs to one
 * `Ready`, a batch of work from the Raft core. Several writes can be in progress at once.
 */
export class Saves {
  readonly #storage: LogStorage
  readonly #host: SavesHost
  readonly #saves: PendingSave[] = []
  readonly #settled = new Condition()

  constructor(storage: LogStorage, host: SavesHost) {
    this.#storage = storage
    this.#host = host
  }

  /** Starts persisting `ready`. A `Ready` with nothing to persist is complete as soon as all earlier ones are. */
  add(ready: Ready): void {
    const save: PendingSave = { ready, saved: !ready.mustPersist }
    this.#saves.push(save)
    if (save.saved) return
    const { hardState, entries } = ready
    const settled = (report: () => void) => {
      save.saved = true
      report()
      this.#settled.notify()
    }
    this.#storage.save({ hardState, entries }).then(
      () => settled(this.#host.onSaved),
      (error: unknown) => settled(() => this.#host.onFailed(error)),
    )
  }

  /** Records a `Ready` as complete. The caller must already have written it, and all earlier ones, to disk. */
  addDone(ready: Ready): void {
    this.#saves.push({ ready, saved: true })
  }

  /** Removes and returns the oldest `Ready` if its write is complete. Otherwise returns undefined. */
  takeDone(): Ready | undefined {
    return this.#saves[0]?.saved === true ? this.#saves.shift()?.ready : undefined
  }

  /** Resolves when no write is in progress. */
  idle(): Promise<void> {
    return this.#settled.until(() => this.#saves.every((save) => save.saved))
  }
}
