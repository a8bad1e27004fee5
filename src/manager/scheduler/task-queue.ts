import { getOrInsert } from '../../env/maps.js'
import type { Task } from '../../model/objects.js'

/**
 * Pending tasks with the same service and spec version. They have the same requirements, so they are placed together.
 */
export interface Group {
  readonly key: string
  readonly tasks: Map<string, Task>
  /**
   * The value of `NodeSet.improvements` when placing this group last failed. That counter increases on every cluster
   * change that could free capacity for a task. Undefined if the scheduler should try the group now.
   */
  triedAt: number | undefined
  /** The error that users see on the group's unplaced tasks. */
  reason: string
  /** IDs of the tasks whose `Status.Err` does not contain `reason` yet. */
  readonly unreported: Set<string>
  /** The earliest monotonic time at which a changed `reason` may be written to the tasks' status. */
  quietUntilMs: number
}

/** The tasks that await a node, grouped by service and spec version. The scheduler serves the groups in turn. */
export class TaskQueue {
  readonly #groups = new Map<string, Group>()
  readonly #groupOf = new Map<string, Group>()
  /** The groups that the scheduler must try to place, or whose placement error it must update. Usually just a few. */
  readonly #awake = new Set<Group>()

  get size(): number {
    return this.#groupOf.size
  }

  get groupCount(): number {
    return this.#groups.size
  }

  groups(): Iterable<Group> {
    return this.#groups.values()
  }

  /** Whether tasks of the same service and spec version are queued. */
  hasLike(task: Task): boolean {
    return this.#groups.has(groupKey(task))
  }

  /**
   * Returns the groups that may need a placement attempt or an error update, in the order in which they were woken.
   * Some may have no work left; see `rest`.
   */
  awake(): Iterable<Group> {
    return this.#awake
  }

  wake(group: Group): void {
    this.#awake.add(group)
  }

  /** Marks a group as idle. Call it once placement was attempted and any error is written to its tasks. */
  rest(group: Group): void {
    this.#awake.delete(group)
  }

  /**
   * Adds or updates a task. A new task makes the scheduler try its group again. If an existing task's status lacks the
   * group's placement error, for example because the store write was lost, the task is marked to get it again.
   */
  set(task: Task): void {
    const key = groupKey(task)
    const group = getOrInsert(this.#groups, key, () => ({
      key,
      tasks: new Map(),
      triedAt: undefined,
      reason: '',
      unreported: new Set<string>(),
      quietUntilMs: 0,
    }))
    if (!group.tasks.has(task.id)) group.triedAt = undefined
    group.tasks.set(task.id, task)
    if (group.triedAt === undefined || task.status.err === group.reason) group.unreported.delete(task.id)
    else group.unreported.add(task.id)
    this.#groupOf.set(task.id, group)
    if (group.triedAt === undefined || group.unreported.size > 0) this.#awake.add(group)
  }

  delete(taskId: string): void {
    const group = this.#groupOf.get(taskId)
    if (group === undefined) return
    this.#groupOf.delete(taskId)
    group.tasks.delete(taskId)
    if (group.unreported.size > 0) group.unreported.delete(taskId)
    if (group.tasks.size > 0) return
    this.#groups.delete(group.key)
    this.#awake.delete(group)
  }

  /** Moves a group to the end of the queue. */
  moveToEnd(group: Group): void {
    if (this.#groups.delete(group.key)) this.#groups.set(group.key, group)
    if (this.#awake.delete(group)) this.#awake.add(group)
  }
}

/** Returns a task's group key. A task without a service or spec version, such as an attachment, is its own group. */
export function groupKey({ id, serviceId, specVersion }: Task): string {
  return serviceId === undefined || specVersion === undefined ? id : `${serviceId}/${specVersion}`
}
