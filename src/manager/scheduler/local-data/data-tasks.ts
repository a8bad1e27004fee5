import { dataMountsOf, userOf, volumeKey } from '../../../model/local-volumes.js'
import type { Task } from '../../../model/objects.js'
import { TaskState } from '../../../model/task-state.js'

/** Tracks the tasks with data mounts. Each may need a different node, so they are queued individually, not in groups. */
export class DataTasks {
  readonly #waiting = new Map<string, Task>()
  /** IDs of the waiting tasks that the current round has not tried yet. */
  readonly #due = new Set<string>()
  /**
   * The value of `NodeSet.improvements` when this round of placement attempts began. That counter increases whenever a
   * waiting task may now fit. Undefined forces a new round.
   */
  #triedAt: number | undefined
  readonly #placed = new Map<string, Map<string, Task>>()
  /** The keys under which each task is listed in `#placed`, by task ID. */
  readonly #keys = new Map<string, readonly string[]>()

  get waiting(): number {
    return this.#waiting.size
  }

  /** Returns the assigned tasks for a volume (such as `volume db_data`) or a replica (such as `db.1`). */
  placed(key: string): readonly Task[] {
    return [...(this.#placed.get(key)?.values() ?? [])]
  }

  set(task: Task): void {
    this.delete(task.id)
    if (task.status.state >= TaskState.Assigned) this.#place(task)
    else if (task.status.state === TaskState.Pending && task.desiredState <= TaskState.Complete) {
      this.#waiting.set(task.id, task)
      this.#due.add(task.id)
    }
  }

  /** Records the task as assigned to the chosen node, before the assignment is committed. */
  assume(task: Task, nodeId: string): void {
    this.set({ ...task, nodeId, status: { ...task.status, state: TaskState.Assigned } })
  }

  delete(taskId: string): void {
    this.#waiting.delete(taskId)
    this.#due.delete(taskId)
    const keys = this.#keys.get(taskId)
    if (keys === undefined) return
    for (const key of keys) {
      const tasks = this.#placed.get(key)
      tasks?.delete(taskId)
      if (tasks?.size === 0) this.#placed.delete(key)
    }
    this.#keys.delete(taskId)
    this.retry()
  }

  /** Makes the next round retry all waiting tasks, after a change that may unblock them. */
  retry(): void {
    this.#triedAt = undefined
  }

  /** Whether `next` would return a task. */
  hasDue(improvements: number): boolean {
    return this.#due.size > 0 || (this.#waiting.size > 0 && this.#triedAt !== improvements)
  }

  /** Returns the next task to try. @param improvements the current `NodeSet.improvements`. */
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
    const keys = [userOf(task), ...dataMountsOf(task).map(volumeKey)]
    this.#keys.set(task.id, keys)
    for (const key of keys)
      this.#placed.set(key, (this.#placed.get(key) ?? new Map<string, Task>()).set(task.id, task))
  }
}
