import type { Env } from '../../../env/env.js'
import type { Service, Task } from '../../../model/objects.js'
import { isJob } from '../../../model/service-mode.js'
import { isDead, isLive } from '../../../model/task-predicates.js'
import type { Loop, LoopFactory } from '../../loop/loop.js'
import { slotKey, type View } from '../../../store/schema.js'
import type { Commit, Store } from '../../../store/store.js'
import type { Tx } from '../../../store/transaction.js'
import { Work } from '../../loop/work.js'
import { defaultHistoryLimit, historyLimit, isOver, isRemovable, planHistory } from './plan.js'

/** How long to collect changes before deleting tasks. The wait ends early if more than `maxBatch` pile up. */
const batchDelayMs = 250
const maxBatch = 1000
const keysPerTransaction = 50
const tasksPerSlice = 1000

/** Deletes tasks that are no longer needed. */
class TaskReaper implements Loop {
  readonly name = 'task reaper'
  readonly #env: Env
  readonly #store: Store
  readonly #wake: () => void
  /** Keys of the slots that may now have more tasks than the task history limit allows. */
  readonly #dirtySlots = new Set<string>()
  /** Slots to check again once their stopping tasks have stopped. */
  readonly #waitingSlots = new Set<string>()
  readonly #removable = new Set<string>()
  #unscanned: readonly Task[] = []
  #limit = defaultHistoryLimit
  #cancelTimer: (() => void) | undefined
  #due = false

  constructor(env: Env, store: Store, wake: () => void) {
    this.#env = env
    this.#store = store
    this.#wake = wake
  }

  start(view: View): void {
    this.#unscanned = view.tasks.unsorted()
    this.#limit = historyLimit(view)
  }

  stop(): void {
    this.#cancelTimer?.()
  }

  onCommit({ changes }: Commit): void {
    for (const change of changes) {
      if (change.table === 'tasks') this.#noteTask(change.before, change.after)
      else if (change.table === 'clusters') this.#noteLimit()
    }
  }

  get hasWork(): boolean {
    if (this.#unscanned.length > 0) return true
    const waiting = this.#dirtySlots.size + this.#removable.size
    return waiting > maxBatch || (waiting > 0 && this.#cancelTimer === undefined)
  }

  async tick(signal: AbortSignal): Promise<void> {
    const work = new Work(this.#store, signal)
    await work.inBatches(
      () => this.#unscanned.length > 0,
      () => this.#scanSome(),
    )
    if (this.#isDue()) {
      await updateInChunks(work, this.#removable, removeTask)
      await updateInChunks(work, this.#dirtySlots, (tx, key) => this.#tidySlot(tx, key))
      this.#due = false
    }
    await work.end()
  }

  #noteTask(before: Task | undefined, after: Task | undefined): void {
    if (after === undefined) {
      if (before !== undefined) this.#removable.delete(before.id)
      return
    }
    if (isRemovable(after)) this.#removable.add(after.id)
    const key = slotKey(after)
    if (key === undefined) return
    const mayHaveHistory =
      before === undefined
        ? this.#store.view.tasks.countBy('slot', key) > 1
        : this.#waitingSlots.has(key) && mayBeOver(before, after)
    if (mayHaveHistory) this.#dirtySlots.add(key)
  }

  /** Rescans all tasks if the history limit changes, because a lower limit also applies to existing tasks. */
  #noteLimit(): void {
    const limit = historyLimit(this.#store.view)
    if (limit === this.#limit) return
    this.#limit = limit
    this.#unscanned = this.#store.view.tasks.unsorted()
  }

  #scanSome(): number {
    // Skip tasks that have not ended, because they cannot be deleted.
    for (const task of this.#unscanned.slice(0, tasksPerSlice))
      if (isOver(task)) this.#noteTask(undefined, task)
    this.#unscanned = this.#unscanned.slice(tasksPerSlice)
    return tasksPerSlice
  }

  #isDue(): boolean {
    const waiting = this.#dirtySlots.size + this.#removable.size
    if (waiting === 0) return false
    if (this.#due || waiting > maxBatch) {
      this.#cancelTimer?.()
      this.#cancelTimer = undefined
      return true
    }
    this.#cancelTimer ??= this.#env.after(batchDelayMs, () => {
      this.#cancelTimer = undefined
      this.#due = true
      this.#wake()
    })
    return false
  }

  #tidySlot(tx: Tx, key: string): void {
    this.#waitingSlots.delete(key)
    const tasks = tx.tasks.by('slot', key)
    const service = serviceOf(tx, tasks)
    if (service === undefined || isJob(service.spec)) return
    const { removeTaskIds, waits } = planHistory(service, tasks, this.#limit)
    for (const id of removeTaskIds) tx.remove('tasks', id)
    if (waits) this.#waitingSlots.add(key)
  }
}

export const taskReaper: LoopFactory = (env, store, wake) => new TaskReaper(env, store, wake)

function serviceOf(tx: Tx, tasks: readonly Task[]): Service | undefined {
  return tx.services.get(tasks[0]?.serviceId ?? '')
}

/** Whether the change may have made the task eligible for deletion. */
function mayBeOver(before: Task, after: Task): boolean {
  return isDead(before) !== isDead(after) || isLive(before) !== isLive(after)
}

function removeTask(tx: Tx, id: string): void {
  const task = tx.tasks.get(id)
  if (task !== undefined && isRemovable(task)) tx.remove('tasks', id)
}

/** Drains the `dirty` set and calls `fn` for each key. Unlike `Work.updateEach`, it batches keys into transactions. */
function updateInChunks(work: Work, dirty: Set<string>, fn: (tx: Tx, key: string) => void): Promise<void> {
  const keys = [...dirty]
  const updateChunk = () => {
    const chunk = keys.splice(0, keysPerTransaction)
    for (const key of chunk) dirty.delete(key)
    work.update(
      (tx) => {
        for (const key of chunk) fn(tx, key)
      },
      () => {
        for (const key of chunk) dirty.add(key)
      },
    )
    return chunk.length
  }
  return work.inBatches(() => keys.length > 0, updateChunk)
}
