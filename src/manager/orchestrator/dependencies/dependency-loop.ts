import { waitingText } from '../../../model/dependencies.js'
import type { Loop, LoopFactory } from '../../loop/loop.js'
import type { View } from '../../../store/schema.js'
import type { Commit, Store } from '../../../store/store.js'
import type { Tx } from '../../../store/transaction.js'
import { Work } from '../../loop/work.js'
import { unmetDependencies } from './unmet.js'

/**
 * Unblocks a service once its `depends_on` conditions are met. This loop only keeps `Service.waitsFor` up to date; the
 * scheduler and rolling updates check that field to decide whether to wait.
 */
class DependencyLoop implements Loop {
  readonly name = 'dependencies'
  readonly #store: Store
  readonly #waiting = new Set<string>()
  #isDirty = true

  constructor(store: Store) {
    this.#store = store
  }

  start(view: View): void {
    for (const { id, waitsFor } of view.services.list()) if (waitsFor !== undefined) this.#waiting.add(id)
  }

  stop(): void {
    this.#waiting.clear()
  }

  onCommit({ changes }: Commit): void {
    for (const change of changes) {
      if (change.table !== 'services') continue
      if (change.after?.waitsFor === undefined) this.#waiting.delete(change.id)
      else this.#waiting.add(change.id)
    }
    this.#isDirty = true
  }

  get hasWork(): boolean {
    return this.#isDirty && this.#waiting.size > 0
  }

  async tick(signal: AbortSignal): Promise<void> {
    this.#isDirty = false
    const work = new Work(this.#store, signal)
    const ids = [...this.#waiting]
    await work.inBatches(
      () => ids.length > 0,
      () => this.#refresh(work, ids.shift() ?? ''),
    )
    await work.end()
  }

  /** Updates a service's `waitsFor` if it is out of date. Returns 1 if it queued a store write, otherwise 0. */
  #refresh(work: Work, id: string): number {
    const { view, clock } = this.#store
    const service = view.services.get(id)
    if (service === undefined || waitsFor(view, id, clock.nowMs()) === service.waitsFor) return 0
    const write = (tx: Tx) => {
      if (tx.services.get(id)?.waitsFor === undefined) return
      tx.update('services', id, { waitsFor: waitsFor(tx, id, tx.clusterMs) })
    }
    work.update(write, () => {
      this.#isDirty = true
    })
    return 1
  }
}

function waitsFor(view: View, serviceId: string, nowMs: number): string | undefined {
  const service = view.services.get(serviceId)
  return service && waitingText(unmetDependencies(view, service, nowMs))
}

export const dependencyLoop: LoopFactory = (_env, store) => new DependencyLoop(store)
