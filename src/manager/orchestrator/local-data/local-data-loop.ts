import { dataMountsOf, hasDataMounts } from '../../../model/local-volumes.js'
import type { Task } from '../../../model/objects.js'
import { isDesired, mayRun } from '../../../model/task-predicates.js'
import { copyOn, holdOn, tasksUsing } from '../../policy/local-volumes.js'
import type { Loop, LoopFactory } from '../../loop/loop.js'
import type { Change, Commit, Store, Tx, View } from '../../../store/store.js'
import { Work } from '../../loop/work.js'
import { stopTask } from '../../policy/stop-task.js'
import { isLostNode } from '../node.js'
import { isUnused, recordTask, surplusRecords } from './records.js'

/** Batches are small, because recording a task rewrites the potentially long `users` list of each of its volumes. */
const tasksPerBatch = 10

/** Tracks which nodes hold which local volumes (`localVolumes`), and stops tasks whose volume is being moved. */
class LocalDataLoop implements Loop {
  readonly name = 'local data'
  readonly #store: Store
  /** Tasks to process, by ID. Keeps the task itself, because the task reaper may delete it from the store first. */
  readonly #dirty = new Map<string, Task>()
  /** IDs of the volume records that may no longer be used by any task. */
  readonly #released = new Set<string>()

  constructor(store: Store) {
    this.#store = store
  }

  start(view: View): void {
    this.#mark(view.tasks.unsorted())
  }

  stop(): void {
    this.#dirty.clear()
  }

  onCommit({ changes }: Commit): void {
    for (const change of changes) this.#onChange(change)
  }

  get hasWork(): boolean {
    return this.#dirty.size + this.#released.size > 0
  }

  async tick(signal: AbortSignal): Promise<void> {
    const work = new Work(this.#store, signal)
    await work.inBatches(
      () => this.#dirty.size > 0,
      () => this.#writeBatch(work),
    )
    await work.end()
    if (this.#released.size > 0) await this.#prune(signal)
  }

  /** Records the local volumes of the next batch of changed tasks. Returns the size of the batch. */
  #writeBatch(work: Work): number {
    const batch: Task[] = []
    for (const task of this.#dirty.values()) {
      this.#dirty.delete(task.id)
      if (batch.push(task) === tasksPerBatch) break
    }
    const write = (tx: Tx) => {
      for (const known of batch) {
        const task = tx.tasks.get(known.id) ?? known
        recordTask(tx, task)
        stopIfHeld(tx, task)
      }
    }
    work.update(write, () => this.#mark(batch))
    return batch.length
  }

  #onChange({ table, id, before, after }: Change): void {
    const { view } = this.#store
    switch (table) {
      case 'tasks':
        if (after === undefined) this.#release(before)
        else if (after.status !== before?.status) this.#mark([after])
        break
      case 'nodes':
        if (isLostNode(after)) this.#mark(view.tasks.by('node', id))
        break
      case 'services':
        if (before !== undefined && before.spec !== after?.spec) this.#mark(view.tasks.by('service', id))
        break
      case 'clusters':
        if (before?.spec !== after?.spec) this.start(view)
        break
      case 'localVolumes':
        if (after?.hold !== undefined) this.#mark(tasksUsing(view, after, after.nodeId))
        break
      default:
    }
  }

  #mark(tasks: readonly Task[]): void {
    for (const task of tasks) {
      if (task.nodeId !== undefined && hasDataMounts(task)) this.#dirty.set(task.id, task)
    }
  }

  #release(task: Task | undefined): void {
    if (task?.volumesRecorded !== true) return
    for (const mount of dataMountsOf(task)) {
      const copy = copyOn(this.#store.view, mount, task.nodeId ?? '')
      if (copy !== undefined) this.#released.add(copy.id)
    }
  }

  /**
   * Deletes the oldest records of unused volumes if there are too many. To order them, it makes an empty update to
   * each record when its volume becomes unused, so the lowest versions belong to the volumes unused the longest.
   */
  async #prune(signal: AbortSignal): Promise<void> {
    const work = new Work(this.#store, signal)
    const ifUnused = (write: (tx: Tx, id: string) => void) => (tx: Tx, id: string) => {
      const copy = tx.localVolumes.get(id)
      if (copy !== undefined && isUnused(tx, copy)) write(tx, id)
      return 1
    }
    await work.updateEach(
      this.#released,
      ifUnused((tx, id) => void tx.update('localVolumes', id, {})),
    )
    await work.end()
    const surplus = new Set(surplusRecords(this.#store.view).map(({ id }) => id))
    await work.updateEach(
      surplus,
      ifUnused((tx, id) => tx.remove('localVolumes', id)),
    )
    await work.end()
  }
}

function stopIfHeld(tx: Tx, task: Task): void {
  if (!mayRun(task) || !isDesired(task)) return
  const hold = holdOn(tx, task, task.nodeId ?? '')
  if (hold !== undefined) stopTask(tx, task.id, 'volume enforcer', hold)
}

export const localDataLoop: LoopFactory = (_env, store) => new LocalDataLoop(store)
