import { asError } from '../../env/as-error.js'
import { splitIntoChunks } from '../../env/chunks.js'
import { ownTurn } from '../../env/turns.js'
import type { WorkQueue } from '../../env/work-queue.js'
import { hasCode, hasReason } from '../../model/errors.js'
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

/** Whether a write has failed because this manager is not the leader. Such an error is not any one object's fault. */
export function isLeadershipError(error: unknown): boolean {
  return hasCode(error, 'Unavailable') || hasReason(error, 'no-leader') || hasReason(error, 'lost-leadership')
}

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

  /** False once leadership is lost. The loop must then start no more work. */
  get canContinue(): boolean {
    return this.#failure === undefined && !this.signal.aborted
  }

  /**
   * Runs `fn` as a transaction for some keys of `queue`, without waiting for the commit. If the transaction fails, the
   * keys are queued again: see `ErrorBoundary.failBatch`. A key that has failed before (`isSuspect`) needs a
   * transaction of its own, so that it cannot fail other keys.
   * @param keys is read only after a failure, so `fn` can add keys while it runs.
   * @param ended called after the commit or the failure.
   */
  update(
    queue: WorkQueue,
    keys: Iterable<string>,
    fn: (tx: Tx) => void,
    ended?: (isCommitted: boolean) => void,
  ): void {
    let hasThrown = false
    // If `fn` throws, mark the keys as failed at once. `store.update` rejects only after all earlier transactions have
    // committed, and the loop might retry the keys before that.
    const blaming = (tx: Tx) => {
      try {
        fn(tx)
      } catch (error) {
        queue.errors.failBatch([...keys], error)
        hasThrown = true
        throw error
      }
    }
    const write: Promise<void> = this.#store.update(blaming).then(
      () => {
        this.#inFlight.delete(write)
        ended?.(true)
      },
      (error: unknown) => {
        this.#inFlight.delete(write)
        if (!hasThrown) this.#fail(queue, [...keys], error)
        ended?.(false)
      },
    )
    this.#inFlight.set(write, this.#store.clock.nowMs())
  }

  /** Like `queue.errors.tryKey`, but for asynchronous work, such as a write that awaits its own commit. */
  async tryKey(queue: WorkQueue, key: string, work: () => Promise<unknown>): Promise<void> {
    if (!this.canContinue || queue.errors.isBackingOff(key)) return
    try {
      await work()
    } catch (error) {
      this.#fail(queue, [key], error)
    }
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
   * @param queue gets the IDs whose transaction failed.
   */
  async updateEach(queue: WorkQueue, fn: (tx: Tx, id: string) => number, dirty: Keys = queue): Promise<void> {
    for (const id of [...dirty].sort()) {
      if (!this.canContinue) return
      dirty.delete(id)
      if (queue.errors.isBackingOff(id)) continue
      let cost = 1
      this.update(queue, [id], (tx) => {
        cost += fn(tx, id)
      })
      await this.#pauseAfter(cost)
    }
  }

  /** Like `updateEach`, but for cheap changes: `perTransaction` keys share a transaction, oldest first. */
  async updateInChunks(
    queue: WorkQueue,
    perTransaction: number,
    fn: (tx: Tx, key: string) => void,
    dirty: Keys = queue,
  ): Promise<void> {
    for (const chunk of splitIntoChunks([...dirty], perTransaction)) {
      if (!this.canContinue) return
      for (const key of chunk) dirty.delete(key)
      const due = chunk.filter((key) => !queue.errors.isBackingOff(key))
      for (const keys of queue.errors.isolate(due, (key) => key))
        this.update(queue, keys, (tx) => keys.forEach((key) => fn(tx, key)))
      await this.#pauseAfter(chunk.length)
    }
  }

  #fail(queue: WorkQueue, keys: readonly string[], error: unknown): void {
    if (keys.length > 0 && !isLeadershipError(error)) return queue.errors.failBatch(keys, error)
    for (const key of keys) queue.add(key)
    this.#failure ??= asError(error)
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

  /** Resolves when all transactions have ended. @throws the first failure that belongs to no key. */
  async end(): Promise<void> {
    await Promise.all(this.#inFlight.keys())
    if (this.#failure !== undefined) throw this.#failure
  }
}
