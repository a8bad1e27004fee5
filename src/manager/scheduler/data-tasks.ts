import { deleteFrom, getOrInsert } from '../../env/maps.js'
import { findDatabaseMount } from '../../model/volumes/database-mounts.js'
import { listTaskMounts, replicaName, volumeKey } from '../../model/volumes/local-volumes.js'
import type { Task } from '../../model/objects.js'
import { awaitsScheduling, isAssigned } from '../../model/tasks/task-predicates.js'
import { TaskState } from '../../model/tasks/task-state.js'

/**
 * Tracks the tasks that keep data on their node, in a named local volume or a writable bind mount, and those
 * that share a network. Each may need a different node, so the scheduler queues them individually instead of grouping
 * them by service.
 */
export class DataTasks {
  readonly #waiting = new Map<string, Task>()
  /** IDs of the waiting tasks that the scheduler has yet to try in its current pass over them. */
  readonly #due = new Set<string>()
  /**
   * The value of `NodeSet.improvements` when the scheduler began its latest pass over the waiting tasks. That counter
   * increases on every cluster change that could let a task fit. Undefined forces another pass.
   */
  #triedAt: number | undefined
  /** The assigned tasks, by volume or replica (see `placed`), and then by task ID. */
  readonly #placed = new Map<string, Map<string, Task>>()
  /** The keys under which each task is listed in `#placed`, by task ID. */
  readonly #keys = new Map<string, readonly string[]>()

  get waiting(): number {
    return this.#waiting.size
  }

  /** Whether `next` has a task to return. */
  isMidPass(improvements: number): boolean {
    return this.#due.size > 0 || (this.#waiting.size > 0 && this.#triedAt !== improvements)
  }

  /** Returns the assigned tasks that mount a volume (key `volume db_data`) or belong to a replica (key `db.1`). */
  placed(key: string): readonly Task[] {
    return [...(this.#placed.get(key)?.values() ?? [])]
  }

  set(task: Task): void {
    this.delete(task.id)
    if (isAssigned(task)) this.#place(task)
    else if (awaitsScheduling(task)) {
      this.#waiting.set(task.id, task)
      this.#due.add(task.id)
    }
  }

  /**
   * Treats the task as already assigned to the node that the scheduler chose, without waiting for Raft to commit that.
   */
  assume(task: Task, nodeId: string): void {
    this.set({ ...task, nodeId, status: { ...task.status, state: TaskState.Assigned } })
  }

  delete(taskId: string): void {
    this.#waiting.delete(taskId)
    this.#due.delete(taskId)
    const keys = this.#keys.get(taskId)
    if (keys === undefined) return
    for (const key of keys) deleteFrom(this.#placed, key, taskId)
    this.#keys.delete(taskId)
    this.retry()
  }

  /** Makes the scheduler try all waiting tasks again. Call it after a change that may let one of them be placed. */
  retry(): void {
    this.#triedAt = undefined
  }

  /**
   * Returns the next waiting task that the scheduler should try to place, if any.
   * @param improvements the current value of `NodeSet.improvements`. If it has changed, all waiting tasks are retried.
   */
  next(improvements: number): Task | undefined {
    if (this.#due.size === 0 && this.#triedAt !== improvements) {
      this.#triedAt = improvements
      for (const id of this.#waiting.keys()) this.#due.add(id)
    }
    const [id = ''] = this.#due
    this.#due.delete(id)
    return this.#waiting.get(id)
  }

  #place(task: Task): void {
    const database = findDatabaseMount(task)
    const keys = [
      replicaName(task),
      ...[...listTaskMounts(task), ...(database ? [database] : [])].map(volumeKey),
    ]
    this.#keys.set(task.id, keys)
    for (const key of keys) getOrInsert(this.#placed, key, () => new Map()).set(task.id, task)
  }
}
