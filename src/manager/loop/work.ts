import { asError } from '../../env/as-error.js'
import { chunksOf } from '../../env/chunks.js'
import { ownTurn } from '../../env/turns.js'
import type { WorkQueue } from '../../env/work-queue.js'
import type { Store, Tx } from '../../store/store.js'

/** A queue, or a plain set for keys that need not cause a tick. */
type Keys = WorkQueue | Set<string>

/** How many objects a loop may read or change before it yields to the event loop. */
const costPerTurn = 100
/** Maximum number of uncommitted transactions per control loop. At the limit, the loop waits for the oldest one. */
const maxInFlight = 64
/**
 * A loop pauses while one of its commits has been pending for longer than this. The managers are then busy, and more
 * transactions would only delay client writes.
 */
const maxCommitLagMs = 5

/**
 * Runs the store transactions for one iteration of a control loop. Transactions are pipelined as long as Raft keeps up.
 * The iteration ends when all of them are committed.
 */
export class Work {
  /** Aborts when leadership is lost. */
  readonly signal: AbortSignal
  readonly #store: Store
  /** The transactions in flight, oldest first, each with the time at which it was proposed. */
  readonly #inFlight = new Map<Promise<void>, number>()
  #failure: Error | undefined
  #cost = 0

  constructor(store: Store, signal: AbortSignal) {
    this.#store = store
    this.signal = signal
  }

  /** False once leadership is lost or a transaction has failed. The loop must then start no more work. */
  get canContinue(): boolean {
    return this.#failure === undefined && !this.signal.aborted
  }

  /**
   * Runs `fn` as a transaction, without waiting for it to commit.
   * @param redo called if the transaction fails, so that the caller can schedule a retry. `end()` throws the error
   * later.
   * @param done called once the transaction is committed.
   */
  update(fn: (tx: Tx) => void, redo?: () => void, done?: () => void): void {
    const write: Promise<void> = this.#store.update(fn).then(
      () => {
        this.#inFlight.delete(write)
        done?.()
      },
      (error: unknown) => {
        this.#inFlight.delete(write)
        redo?.()
        this.#failure ??= asError(error)
      },
    )
    this.#inFlight.set(write, this.#store.clock.nowMs())
  }

  /**
   * Calls `batch` until `hasMore` or `canContinue` is false. Between batches, it waits if commits are lagging, and
   * yields to other work. Unlike `inSlices`, it yields after a number of objects instead of an amount of time, so
   * simulations interleave loops as a real manager does.
   * @param batch returns how many objects it has read or changed.
   */
  async inBatches(hasMore: () => boolean, batch: () => number): Promise<void> {
    while (this.canContinue && hasMore()) await this.#pauseAfter(batch())
  }

  /**
   * Takes each ID out of `dirty`, in sorted order, and runs `fn` for it in a separate transaction. IDs that are added
   * in the meantime stay there for the next call.
   * @param fn returns how many objects it has read or changed.
   * @param failed collects the IDs whose transaction failed. By default, they go back into `dirty`.
   */
  async updateEach(dirty: Keys, fn: (tx: Tx, id: string) => number, failed = dirty): Promise<void> {
    for (const id of [...dirty].sort()) {
      if (!this.canContinue) return
      dirty.delete(id)
      let cost = 1
      this.update(
        (tx) => {
          cost += fn(tx, id)
        },
        () => failed.add(id),
      )
      await this.#pauseAfter(cost)
    }
  }

  /** Like `updateEach`, but for cheap changes: `perTransaction` keys share a transaction, oldest first. */
  async updateInChunks(
    dirty: Keys,
    perTransaction: number,
    fn: (tx: Tx, key: string) => void,
  ): Promise<void> {
    for (const keys of chunksOf([...dirty], perTransaction)) {
      if (!this.canContinue) return
      for (const key of keys) dirty.delete(key)
      this.update(
        (tx) => keys.forEach((key) => fn(tx, key)),
        () => keys.forEach((key) => dirty.add(key)),
      )
      await this.#pauseAfter(keys.length)
    }
  }

  async #pauseAfter(cost: number): Promise<void> {
    for (const [write, proposedAtMs] of this.#inFlight) {
      const isLate = this.#store.clock.nowMs() - proposedAtMs > maxCommitLagMs
      if (!isLate && this.#inFlight.size < maxInFlight) break
      await write
    }
    this.#cost += cost
    if (this.#cost < costPerTurn) return
    this.#cost = 0
    await ownTurn(this.#store.env)
  }

  /** Resolves when everything is committed. Throws the first failure. */
  async end(): Promise<void> {
    await Promise.all(this.#inFlight.keys())
    if (this.#failure !== undefined) throw this.#failure
  }
}
