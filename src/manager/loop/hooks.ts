// The store calls a control loop in two ways: `onChange` after each commit, and the `Completer` hooks during a write.
// This file catches the errors of both. An uncaught error would otherwise end skepd, or fail a user's write.
import type { Env } from '../../env/env.js'
import { ErrorBoundary, type FailureSink } from '../../env/error-boundary.js'
import type { TableName, Tables } from '../../model/objects.js'
import type { Change, Tx } from '../../store/store.js'
import type { Completer } from '../../store/transaction.js'

/**
 * Passes committed changes to a loop. If the loop throws, the change is delivered again later, merged with any newer
 * changes of the same object.
 */
export class ChangeDelivery {
  readonly #env: Env
  readonly #onChange: (change: Change) => void
  readonly #errors: ErrorBoundary
  /** The changes that the loop has failed to handle, by object ID. */
  readonly #missed = new Map<string, Change>()

  constructor(env: Env, sink: FailureSink | undefined, onChange: (change: Change) => void) {
    this.#env = env
    this.#onChange = onChange
    this.#errors = new ErrorBoundary(env, { sink, retry: (id) => this.#redeliver(id) })
  }

  deliver(newest: Change): void {
    const missed = this.#missed.size === 0 ? undefined : this.#missed.get(newest.id)
    const change = missed?.table === newest.table ? ({ ...newest, before: missed.before } as Change) : newest
    try {
      this.#onChange(change)
      if (change !== newest) this.#missed.delete(change.id)
    } catch (error) {
      this.#miss(change, error)
    }
  }

  /** See `LoopContext.readEach`. */
  readEach<K extends TableName>(
    table: K,
    objects: readonly Tables[K][],
    read: (object: Tables[K]) => void,
  ): void {
    for (const after of objects) {
      try {
        read(after)
      } catch (error) {
        this.#miss({ table, id: after.id, before: undefined, after } as Change, error)
      }
    }
  }

  stop(): void {
    this.#errors.stop()
    this.#missed.clear()
  }

  #miss(change: Change, error: unknown): void {
    this.#missed.set(change.id, change)
    this.#errors.fail(change.id, error)
  }

  /**
   * Delivers a missed change in a later event-loop turn, because the commit that ends a backoff may not have reached
   * the loop yet.
   */
  #redeliver(id: string): void {
    this.#env.defer(() => {
      const change = this.#missed.get(id)
      if (change !== undefined) this.deliver(change)
    })
  }
}

/**
 * Wraps a loop's `Completer` hooks, so that a new object is stored unchanged if its hook throws. That is safe because
 * the hooks only save a Raft log entry: the loop's next tick does the same work.
 */
export function withErrorBoundary(loop: Completer, errors: ErrorBoundary): Completer {
  const wrap =
    <T extends { readonly id: string; readonly serviceId?: string }>(hook: (tx: Tx, object: T) => T) =>
    (tx: Tx, object: T): T => {
      const completed = errors.tryKey(object.serviceId ?? object.id, () => hook(tx, object))
      if (completed === undefined) discarded(object.id)
      return completed ?? object
    }
  const discarded = (id: string) => {
    try {
      loop.discarded?.(id)
    } catch (error) {
      errors.fail(id, error)
    }
  }
  return {
    ...(loop.completeService && { completeService: wrap(loop.completeService.bind(loop)) }),
    ...(loop.completeTask && { completeTask: wrap(loop.completeTask.bind(loop)) }),
    ...(loop.completeNode && { completeNode: wrap(loop.completeNode.bind(loop)) }),
    discarded,
  }
}
