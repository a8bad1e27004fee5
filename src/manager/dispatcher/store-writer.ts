import type { Env } from '../../env/env.js'
import { inSlices, ownTurn } from '../../env/turns.js'
import { hasCode, SwarmError } from '../../model/errors.js'
import type { Store, Tx } from '../../store/store.js'

interface Write {
  readonly fn: (tx: Tx) => void
  readonly weight: number
  readonly resolve: () => void
  readonly reject: (error: unknown) => void
}

/** Maximum number of objects changed per transaction. Behaviour: moby/swarmkit manager/state/store/memory.go. */
const maxWeight = 200

/** Batches the writes of one event-loop turn, because thousands of nodes report at once after a leader change. */
export class StoreWriter {
  readonly #env: Env
  readonly #store: Store
  readonly #queue: Write[] = []
  #scheduled = false
  #stopped = false

  constructor(env: Env, store: Store) {
    this.#env = env
    this.#store = store
  }

  /**
   * Runs `fn` in a transaction shared with other writes. Avoid throwing from `fn`: if it throws, the writes in that
   * transaction have to be retried one by one.
   * @param weight the maximum number of objects that `fn` changes.
   * @returns resolves after the commit; rejects like `Store.update`, or with Unavailable after `stop`.
   */
  write(fn: (tx: Tx) => void, weight = 1): Promise<void> {
    if (this.#stopped) return Promise.reject(stoppedError())
    return new Promise((resolve, reject) => {
      this.#queue.push({ fn, weight, resolve, reject })
      if (this.#scheduled) return
      this.#scheduled = true
      void this.#flush()
    })
  }

  /** Resolves when the writes queued earlier in this event-loop turn are committed. Rejects like `write`. */
  committed(): Promise<void> {
    return this.write(() => undefined, 0)
  }

  /** Rejects all queued and future writes. */
  stop(): void {
    this.#stopped = true
    for (const { reject } of this.#queue.splice(0)) reject(stoppedError())
  }

  async #flush(): Promise<void> {
    await ownTurn(this.#env)
    await inSlices(this.#env, this.#groups(), (group) => this.#run(group))
  }

  *#groups(): Generator<readonly Write[]> {
    while (this.#queue.length > 0) yield this.#takeGroup()
    // Clear the flag in the same tick that finds the queue empty. Otherwise a write queued in between would be stuck.
    this.#scheduled = false
  }

  #takeGroup(): readonly Write[] {
    let weight = 0
    let count = 0
    for (const write of this.#queue) {
      weight += write.weight
      if (count > 0 && weight > maxWeight) break
      count++
    }
    return this.#queue.splice(0, count)
  }

  #run(group: readonly Write[]): void {
    this.#store
      .update((tx) => {
        for (const { fn } of group) fn(tx)
      })
      .then(
        () => group.forEach(({ resolve }) => resolve()),
        (error: unknown) => this.#failed(group, error),
      )
  }

  /** Retries the writes of a failed batch one by one, so that one invalid write does not fail the others. */
  #failed(group: readonly Write[], error: unknown): void {
    const lost = hasCode(error, 'Unavailable') || hasCode(error, 'Unknown')
    if (lost || this.#stopped || group.length === 1) {
      for (const { reject } of group) reject(error)
      return
    }
    for (const write of group) this.#run([write])
  }
}

function stoppedError(): SwarmError {
  return new SwarmError('Unavailable', 'this manager no longer leads the swarm')
}
