import { isTiedToNode } from '../../../src/manager/data/mounts.js'
import type { Service, Task } from '../../../src/model/objects.js'
import { endedByItself, hasPlacementError, isLive, runsOnlyOnce } from '../../../src/model/task-predicates.js'
import { TaskState } from '../../../src/model/task-state.js'
import { updateRules } from '../../../src/manager/orchestrator/spec.js'
import type { Change } from '../../../src/store/apply.js'
import { slotKey, type View } from '../../../src/store/schema.js'

/**
 * Checks that an update or a drain never takes down more slots of a service than its parallelism allows. Three cases do
 * not count: slots whose new task failed, slots whose room went to a slot that was down before, and tasks on a drained
 * node that cannot move.
 */
export class Disruptions {
  /** By service: the slots whose task was stopped on purpose, and that have had no running task since. */
  readonly #down = new Map<string, Set<string>>()

  /** Checks a change that is already applied to `view`. Returns the violation, if any. */
  note(view: View, change: Change): string | undefined {
    if (change.table === 'services') this.#noteService(change.id, change.before, change.after)
    return change.table === 'tasks' ? this.#noteTask(view, change.before, change.after) : undefined
  }

  /** Restarts the count when a service gets a new spec or update state, such as a rollback. */
  #noteService(id: string, before: Service | undefined, after: Service | undefined): void {
    const isSame = before?.spec === after?.spec && before?.updateStatus?.state === after?.updateStatus?.state
    if (!isSame) this.#down.delete(id)
  }

  #noteTask(view: View, before: Task | undefined, after: Task | undefined): string | undefined {
    if (before === undefined || after?.serviceId === undefined) return undefined
    const key = slotKey(after) ?? ''
    const down = this.#down.get(after.serviceId) ?? new Set()
    this.#down.set(after.serviceId, down)
    const { state } = after.status
    const hasFailed = state > TaskState.Running && before.status.state <= TaskState.Running
    const isNew = after.desiredState <= TaskState.Running
    const revives =
      !isServing(before) && view.tasks.by('slot', key).filter(isServing).length === 1 && isServing(after)
    if (revives && !down.has(key)) down.delete([...down].find((other) => lacksRoom(view, other)) ?? '')
    if (isNew && (state === TaskState.Running || hasFailed)) down.delete(key)
    if (after.desiredState === TaskState.Remove) down.delete(key)
    const service = view.services.get(after.serviceId)
    if (service?.spec.Mode?.Replicated === undefined || !isStoppedOnPurpose(view, before, after))
      return undefined
    if (view.tasks.by('slot', key).some((task) => isServing(task))) return undefined
    if (view.nodes.get(after.nodeId)?.spec.Availability === 'drain' && cannotMove(view, after))
      return undefined
    if (
      view.tasks
        .by('slot', key)
        .some((task) => task.desiredState <= TaskState.Running && task.restart?.failedUpdate)
    )
      return undefined
    down.add(key)
    const { parallelism } = updateRules(service)
    if (parallelism === 0 || down.size <= parallelism) return undefined
    return `${service.spec.Name}: ${down.size} slots are down at a time, ${parallelism} may be: ${[...down].join()}`
  }
}

/** Whether a drain may stop the task without a successor: it can have none, or its service has a task in trouble. */
export function cannotMove(view: View, task: Task): boolean {
  const all = view.tasks.by('service', task.serviceId ?? '')
  const isInTrouble = (other: Task) =>
    endedByItself(other) ||
    hasPlacementError(other) ||
    (isLive(other) && !isServing(other) && task.updatedAtMs - other.createdAtMs > 30_000)
  return runsOnlyOnce(task) || isTiedToNode(view, task) || all.some(isInTrouble)
}

function isServing(task: Task): boolean {
  return task.desiredState <= TaskState.Running && task.status.state === TaskState.Running
}

function lacksRoom(view: View, key: string): boolean {
  return view.tasks
    .by('slot', key)
    .some((task) => task.desiredState === TaskState.Running && task.nodeId === undefined)
}

function isStoppedOnPurpose(view: View, before: Task, after: Task): boolean {
  if (!isServing(before) || after.desiredState !== TaskState.Shutdown) return false
  const node = view.nodes.get(after.nodeId ?? '')
  return after.status.state === TaskState.Running && node !== undefined && node.status.state !== 'down'
}
