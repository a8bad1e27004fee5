import type { Env } from '../../env/env.js'
import type { Node } from '../../model/objects.js'
import { mayRun } from '../../model/task-predicates.js'
import { TaskState } from '../../model/task-state.js'
import type { Store } from '../../store/store.js'
import type { StoreWriter } from './store-writer.js'
import { verdictTimer } from './verdict-timer.js'

const orphanAfterMs = 24 * 60 * 60 * 1000

/** Gives up on nodes that stay down. After `orphanAfterMs`, their tasks are marked as ORPHANED. */
export class Orphans {
  readonly #env: Env
  readonly #store: Pick<Store, 'view' | 'clock'>
  readonly #writer: StoreWriter
  /** Functions that cancel the timers, by node ID. */
  readonly #timers = new Map<string, () => void>()

  constructor(env: Env, store: Pick<Store, 'view' | 'clock'>, writer: StoreWriter) {
    this.#env = env
    this.#store = store
    this.#writer = writer
  }

  /** Starts a node's timer. It counts from when the node went down, even if that was under another leader. */
  schedule({ id, status }: Node): void {
    this.cancel(id)
    const nowMs = this.#store.clock.nowMs()
    const downMs = nowMs - (status.sinceMs ?? nowMs)
    const delayMs = Math.max(0, orphanAfterMs - downMs)
    this.#timers.set(
      id,
      verdictTimer(this.#env, delayMs, () => this.#orphan(id)),
    )
  }

  cancel(nodeId: string): void {
    this.#timers.get(nodeId)?.()
    this.#timers.delete(nodeId)
  }

  stop(): void {
    for (const nodeId of this.#timers.keys()) this.cancel(nodeId)
  }

  #orphan(nodeId: string): void {
    for (const { id, status } of this.#store.view.tasks.by('node', nodeId)) {
      if (!mayRun({ status })) continue
      this.#writer.writeOrWarn({ task: id }, 'could not orphan the task', (tx) => {
        const task = tx.tasks.get(id)
        if (task === undefined || !mayRun(task) || !this.#timers.has(nodeId)) return
        const message = 'Task belonged to a node that was down for 24 hours'
        tx.update('tasks', id, {
          status: { ...task.status, state: TaskState.Orphaned, timestampMs: tx.nowMs, message },
        })
      })
    }
  }
}
