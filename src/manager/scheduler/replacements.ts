import { createdClusterMs, type Task } from '../../model/objects.js'
import { isDesired, mayRun } from '../../model/tasks/task-predicates.js'
import { slotKey } from '../../store/index-keys.js'
import type { View } from '../../store/store.js'

/**
 * Tracks the tasks that are being replaced: they are still meant to run, but their slot (replica) already has a newer
 * task. Spreading must not count such a task. Otherwise an update would drive each new task away from its predecessor's
 * node, and all replicas could end up on one node.
 */
export class Replacements {
  readonly #view: View
  /** The keys of the slots that may have such a task, by service ID. */
  readonly #slots = new Map<string | undefined, Set<string>>()

  constructor(view: View) {
    this.#view = view
  }

  /** Whether another task of this task's slot is assigned to a node, and still meant to run. */
  hasPredecessor(task: Task): boolean {
    return this.#listDesired(slotKey(task)).some((other) => other.id !== task.id && isPlaced(other))
  }

  /**
   * Remembers the task's slot if the task has a predecessor. Call it for each task that needs a node.
   * @returns whether `listReplaced` may have changed.
   */
  note(task: Task): boolean {
    const key = slotKey(task)
    if (key === undefined || !this.hasPredecessor(task)) return false
    this.#slots.set(task.serviceId, (this.#slots.get(task.serviceId) ?? new Set<string>()).add(key))
    return true
  }

  /** Returns the service's placed tasks that will stop once their successors serve. */
  listReplaced(serviceId: string | undefined): readonly Task[] {
    const keys = this.#slots.get(serviceId)
    if (keys === undefined) return []
    const replaced = [...keys].flatMap((key) => {
      const [_newest, ...older] = this.#listDesired(key).sort(
        (a, b) => createdClusterMs(b) - createdClusterMs(a),
      )
      if (older.length === 0) keys.delete(key)
      return older.filter(isPlaced)
    })
    if (keys.size === 0) this.forget(serviceId)
    return replaced
  }

  /** Returns those of a service's `pending` tasks (by ID) that may have a predecessor. */
  successorsAmong(serviceId: string | undefined, pending: ReadonlyMap<string, Task>): readonly Task[] {
    return [...(this.#slots.get(serviceId) ?? [])]
      .flatMap((key) => this.#listDesired(key))
      .flatMap(({ id }) => pending.get(id) ?? [])
  }

  forget(serviceId: string | undefined): void {
    this.#slots.delete(serviceId)
  }

  #listDesired(key: string | undefined): Task[] {
    return key === undefined ? [] : this.#view.tasks.by('slot', key).filter(isDesired)
  }
}

function isPlaced(task: Task): boolean {
  return task.nodeId !== undefined && mayRun(task)
}
