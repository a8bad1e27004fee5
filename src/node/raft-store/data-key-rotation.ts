import type { DataKey, KeyReadWriter } from '../../ca/index.js'
import { Sealer } from '../../env/db/index.js'
import type { Env } from '../../env/env.js'
import { SerialQueue } from '../../env/serial-queue.js'

/** Data on this manager's disk that is encrypted with the data key. */
export interface SealedStore {
  /** Re-encrypts everything that is not encrypted with the current key. Safe to abort and repeat. */
  reseal(signal: AbortSignal): Promise<void>
}

/** Returns the `Sealer` that encrypts a manager's data on disk. During a key rotation, it writes with the new key. */
export function createDataSealer(dataKey: DataKey, pendingDataKey: DataKey | undefined): Sealer {
  const keys = [dataKey, ...(pendingDataKey === undefined ? [] : [pendingDataKey])]
  return new Sealer(new Map(keys.map(({ id, key }) => [id, key])), (pendingDataKey ?? dataKey).id)
}

/**
 * Rotates this manager's data encryption key when autolock is turned on, because until then the key was stored in
 * plaintext, and for `skep keys rotate`. Re-encrypts all data, then discards the old key. An interrupted rotation
 * continues after a restart.
 * Behaviour: moby/swarmkit manager/deks.go, which waits for a snapshot and deletes older data.
 */
export class DataKeyRotation {
  readonly #env: Env
  readonly #keys: KeyReadWriter
  readonly #sealer: Sealer
  readonly #stores: readonly SealedStore[]
  readonly #stopping = new AbortController()
  readonly #unwatch: () => void
  readonly #steps = new SerialQueue()

  constructor(env: Env, keys: KeyReadWriter, sealer: Sealer, stores: readonly SealedStore[]) {
    this.#env = env
    this.#keys = keys
    this.#sealer = sealer
    this.#stores = stores
    this.#unwatch = keys.onLocked(() => this.#enqueue(() => this.#rotate()))
    this.#enqueue(() => (keys.pendingDataKey === undefined ? this.#rotate() : this.#finish()))
  }

  /** Replaces the data key now. Resolves when nothing is encrypted with the old key. */
  replace(): Promise<void> {
    return this.#steps.run(() => this.#begin())
  }

  async stop(): Promise<void> {
    this.#unwatch()
    this.#stopping.abort(new Error('this manager stops'))
    await this.#steps.idle()
  }

  #enqueue(step: () => Promise<void>): void {
    this.#steps.run(step).catch((error: unknown) => {
      const text = 'the data key is not replaced yet; the next start goes on with it'
      if (!this.#stopping.signal.aborted) this.#env.log.error({ err: error }, text)
    })
  }

  async #rotate(): Promise<void> {
    if (this.#stopping.signal.aborted || !this.#keys.dataKeyNeedsRotation) return
    await this.#begin()
  }

  async #begin(): Promise<void> {
    // The new key must be on disk before anything is encrypted with it.
    const { id, key } = await this.#keys.rotateDataKey(this.#env)
    this.#sealer.rotateTo(id, key)
    await this.#finish()
  }

  async #finish(): Promise<void> {
    for (const store of this.#stores) await store.reseal(this.#stopping.signal)
    await this.#keys.promoteDataKey()
    this.#sealer.forgetFormer()
    this.#env.log.info({}, "encrypted this manager's data with a new data key")
    await this.#rotate()
  }
}
