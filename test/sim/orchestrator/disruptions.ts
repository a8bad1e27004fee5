import { groupBy } from '../../../src/env/group-by.js'
import { isTiedToNode } from '../../../src/manager/data/mounts.js'
import { isAddedWithRelease, isBetweenRuns } from '../../../src/manager/orchestrator/update/budget.js'
import type { Service, Task } from '../../../src/model/objects.js'
import {
  endedByItself,
  hasPlacementError,
  isLive,
  runsOnlyOnce,
} from '../../../src/model/tasks/task-predicates.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import { updateRules } from '../../../src/manager/orchestrator/spec.js'
import type { Change } from '../../../src/store/apply.js'
import { slotKey } from '../../../src/store/index-keys.js'
import type { View } from '../../../src/store/schema.js'

/**
 * Checks that an update never stops a serving task while as many slots are down as its parallelism allows, whichever
 * release or fault took them down. Slots that no node can take do not count, nor do failures that the settings tolerate.
 * Neither do the replicas that the release adds.
 * A drain is an order, so it answers only for the slots that were stopped on purpose, and only if its task can move.
 */
export class Disruptions {
  /** The slots whose task was stopped on purpose, and that have had no running task since. */
  readonly #stopped = new Set<string | undefined>()

  /**
   * Checks a change that is already applied to `view`. Returns the violation, if any.
   * @param entry all changes of its log entry. A stop does not answer for what follows it there, such as a rollback.
   */
  note(view: View, change: Change, entry: readonly Change[]): string | undefined {
    const { table, before, after } = change
    if (table !== 'tasks' || before === undefined || after === undefined) return undefined
    const own = slotKey(after)
    if (isServing(after) || after.desiredState === TaskState.Remove) this.#stopped.delete(own)
    if (!isStoppedOnPurpose(view, before, after)) return undefined
    const later = entry.slice(entry.indexOf(change) + 1)
    const [service = view.services.get(after.serviceId)] = later.flatMap((one) =>
      one.table === 'services' && one.id === after.serviceId ? [one.before] : [],
    )
    if (service === undefined || !isDown(service, view.tasks.by('slot', own))) return undefined
    const isDrained = view.nodes.get(after.nodeId)?.spec.Availability === 'drain'
    if (isDrained && cannotMove(view, after)) return undefined
    this.#stopped.add(own)
    const asItWas = (task: Task) => {
      const next = later.find(({ id }) => id === task.id)
      return next?.table === 'tasks' ? (next.before ?? []) : task
    }
    const down = [...groupBy(view.tasks.by('service', service.id), slotKey)].flatMap(([key, tasks]) =>
      (key === own || isDown(service, tasks.flatMap(asItWas))) && (!isDrained || this.#stopped.has(key))
        ? [key]
        : [],
    )
    const { parallelism } = updateRules(service)
    if (parallelism === 0 || down.length <= parallelism) return undefined
    return `${service.spec.Name}: ${down.length} slots are down at a time, ${parallelism} may be: ${down.join()}`
  }
}

function isDown(service: Service, tasks: readonly Task[]): boolean {
  const live = tasks.filter(isLive)
  if (live.some(isServing) || live.every((task) => hasPlacementError(task) || task.status.data?.fault))
    return false
  const { failureAction, maxFailureRatio } = updateRules(service)
  const isTolerated =
    (failureAction === 'continue' || maxFailureRatio > 0) && live.some(({ restart }) => restart?.failedUpdate)
  return !isTolerated && !isBetweenRuns(tasks) && !isAddedWithRelease(service, tasks)
}

/** Whether a drain may stop the task without a successor: it can have none, or its service has a task in trouble. */
export function cannotMove(view: View, task: Task): boolean {
  const all = view.tasks.by('service', task.serviceId ?? '')
  const isInTrouble = (other: Task) =>
    endedByItself(other) ||
    // A short history has already lost the task that crashed.
    (isLive(other) && !isServing(other) && other.restart?.firstFailureId !== undefined) ||
    hasPlacementError(other) ||
    (isLive(other) && !isServing(other) && task.updatedAtMs - other.createdAtMs > 30_000)
  return runsOnlyOnce(task) || isTiedToNode(view, task) || all.some(isInTrouble)
}

function isServing(task: Task): boolean {
  return task.desiredState <= TaskState.Running && task.status.state === TaskState.Running
}

function isStoppedOnPurpose(view: View, before: Task, after: Task): boolean {
  if (!isServing(before) || after.desiredState !== TaskState.Shutdown) return false
  // A user's restart has found the task still starting.
  if (after.requested?.retry) return false
  const node = view.nodes.get(after.nodeId ?? '')
  return after.status.state === TaskState.Running && node !== undefined && node.status.state !== 'down'
}
