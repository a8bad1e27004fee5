import { describeLock } from '../../model/volumes/lock.js'
import { listTaskMounts, hasLocalMounts, volumeKey } from '../../model/volumes/local-volumes.js'
import { isLostNode } from '../../model/nodes/node-absence.js'
import type { Service, Task } from '../../model/objects.js'
import { isDesired, mayRun } from '../../model/tasks/task-predicates.js'
import { findCopy, findLock, listTasksUsing } from './copies.js'
import type { LoopFactory } from '../loop/loop.js'
import type { Tx } from '../../store/store.js'
import type { Work } from '../loop/work.js'
import { interruptTask } from '../policy/stop-task.js'
import {
  isUnused,
  recordTask,
  updateExpectedData,
  releaseScratch,
  listSurplusRecords,
} from './record-task.js'
import { settleLeftMounts } from './services.js'
import { hasSameReleases } from '../../model/services/releases.js'

/** Batches are small, because recording a task rewrites the potentially long `users` list of each of its volumes. */
const tasksPerBatch = 10

/**
 * The control loop that maintains the table `localVolumes`, which says which node holds each replica's data. It records
 * a task's volumes when the task starts (see `record-task.ts`), and stops tasks whose volume is locked for a move, a
 * restore or a backup.
 */
export const createLocalDataLoop: LoopFactory = ({ store, newQueue, readEach }) => {
  /** IDs of the tasks to record. */
  const dirty = newQueue()
  /** The queued tasks themselves, because the task reaper may delete one from the store before it is recorded. */
  const dirtyTasks = new Map<string, Task>()
  /** IDs of the volume records that may no longer be used by any task. */
  const released = newQueue()
  /**
   * IDs of the services whose records may be obsolete, because the service now declares a mount as scratch
   * (disposable), or has given its data up with `--leave-data`.
   */
  const services = newQueue()

  function mark(tasks: readonly Task[]): void {
    readEach('tasks', tasks, (task) => markTask(task))
  }

  function markTask(task: Task): void {
    if (task.nodeId === undefined || !hasLocalMounts(task)) return
    dirtyTasks.set(task.id, task)
    dirty.add(task.id)
  }

  function markService({ id, spec }: Service): void {
    if (store.view.localVolumes.countBy('service', spec.Name) > 0) services.add(id)
  }

  function release(task: Task | undefined): void {
    if (task?.data?.isRecorded !== true || task.nodeId === undefined) return
    for (const mount of listTaskMounts(task)) {
      const copy = findCopy(store.view, mount, task.nodeId)
      if (copy !== undefined) released.add(copy.id)
    }
  }

  /**
   * Deletes the oldest records of unused volumes if there are too many. To order them, it makes an empty update to
   * each record when its volume becomes unused, so the lowest versions belong to the volumes unused the longest.
   */
  async function prune(work: Work): Promise<void> {
    const ifUnused = (write: (tx: Tx, id: string) => void) => (tx: Tx, id: string) => {
      const copy = tx.localVolumes.get(id)
      if (copy !== undefined && isUnused(tx, copy)) write(tx, id)
      return 1
    }
    await work.updateEach(
      released,
      ifUnused((tx, id) => void tx.update('localVolumes', id, {})),
    )
    await work.end()
    const surplus = new Set(listSurplusRecords(store.view).map(({ id }) => id))
    await work.updateEach(
      released,
      ifUnused((tx, id) => tx.remove('localVolumes', id)),
      surplus,
    )
  }

  mark(store.view.tasks.unsorted())
  for (const service of store.view.services.unsorted()) markService(service)
  return {
    name: 'local data',
    async tick(work) {
      await work.updateInChunks(services, tasksPerBatch, (tx, id) => {
        const service = tx.services.get(id)
        if (service === undefined) return
        releaseScratch(tx, service)
        for (const copy of tx.localVolumes.by('service', service.spec.Name)) settleLeftMounts(tx, copy)
      })
      await work.updateInChunks(dirty, tasksPerBatch, (tx, id) => {
        const stored = tx.tasks.get(id)
        if (stored !== undefined) updateExpectedData(tx, stored)
        const task = tx.tasks.get(id) ?? dirtyTasks.get(id)
        if (task === undefined) return
        recordTask(tx, task)
        stopIfLocked(tx, task)
      })
      await work.end()
      for (const id of dirtyTasks.keys())
        if (!dirty.has(id) && !dirty.errors.isBackingOff(id)) dirtyTasks.delete(id)
      if (released.size > 0) await prune(work)
    },
    onChange({ table, id, before, after }) {
      const { view } = store
      switch (table) {
        case 'tasks':
          if (after === undefined) release(before)
          else if (after.status !== before?.status) markTask(after)
          break
        case 'nodes':
          if (isLostNode(after)) mark(view.tasks.by('node', id))
          break
        case 'services':
          if (hasSameReleases(before, after)) break
          mark(view.tasks.by('service', id))
          if (after !== undefined) markService(after)
          break
        case 'localVolumes':
          if (after?.lock !== undefined) mark(listTasksUsing(view, after, after.nodeId))
          break
        default:
      }
    },
  }
}

function stopIfLocked(tx: Tx, task: Task): void {
  if (!mayRun(task) || !isDesired(task) || task.nodeId === undefined) return
  const locked = findLock(tx, task, task.nodeId)
  if (locked !== undefined) interruptTask(tx, task, describeLock(volumeKey(locked.volume), locked.lock))
}
