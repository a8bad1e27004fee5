// Limits how many slots (replicas) of a service may be down during an update, like a Kubernetes disruption budget. The
// limit is the update's parallelism. It is checked just before a serving task stops, because other replicas may have
// failed while the new task was pulling its image.
import type { Service, Task } from '../../../model/objects.js'
import {
  endedByItself,
  hasCompleted,
  hasPlacementError,
  isActiveTask,
  isDead,
  isLive,
  isServing,
  isStopping,
} from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import { hasFailures, isPaused } from '../../../model/services/update-state.js'
import { getReleases } from '../../../model/services/releases.js'
import { slotKey } from '../../../store/index-keys.js'
import type { View } from '../../../store/schema.js'
import { statusTimeMs, updateRules } from '../spec.js'

/**
 * Whether an update may stop one more serving task. It may if fewer slots than its parallelism are down, for any
 * reason.
 * @param isSkipped whether the update has given up waiting for the slot with this key, after `skep.update.deadline`.
 */
export function mayStopAnother(view: View, service: Service, isSkipped: (key: string) => boolean): boolean {
  const { parallelism } = updateRules(service)
  if (parallelism === 0) return true
  const keys = new Set(view.tasks.by('notServing', service.id).flatMap((task) => slotKey(task) ?? []))
  // `keys` includes the caller's own slot, whose successor does not serve yet.
  if (keys.size <= parallelism) return true
  const down = [...keys].filter((key) => !isSkipped(key) && isDown(service, view.tasks.by('slot', key)))
  return down.length < parallelism
}

/** Whether a slot should serve and does not. A failure that the update's settings have tolerated no longer counts. */
function isDown(service: Service, tasks: readonly Task[]): boolean {
  if (isAddedWithRelease(service, tasks)) return false
  const live = tasks.filter(isLive)
  if (live.some(isServing) || isUnplaceable(tasks) || isBetweenRuns(tasks)) return false
  // A task may still carry `failedUpdate` from an earlier update to the same release.
  const isTolerated =
    hasFailures(service) &&
    !isPaused(service) &&
    live.some((task) => task.specVersion === service.specVersion && task.restart?.failedUpdate)
  if (!isTolerated || tasks.some(isStopping)) return true
  // The slot is down because its last task was stopped, and not because of the tolerated failure.
  const last = findLastEnded(tasks)
  return last !== undefined && !endedByItself(last)
}

/**
 * Whether the write that changed the spec also added this slot by scaling up, and the slot still has its first task.
 * Such a slot has replaced no running task, so it does not count as down.
 */
export function isAddedWithRelease(service: Service, tasks: readonly Task[]): boolean {
  const { specVersion } = service
  const { Replicas = Infinity } = getReleases(service).good?.spec.Mode?.Replicated ?? {}
  const isFirst = (task: Task) =>
    isActiveTask(task) && (task.restart ?? task.rollout?.predecessor) === undefined
  return tasks.every((task) => task.slot > Replicas && task.specVersion === specVersion && isFirst(task))
}

/**
 * Whether a slot waits for a node or for its data. That can last for days, so an update continues without the slot. A
 * slot that waits for an IP address does not count, because the next slot would compete for the same addresses.
 */
export function isUnplaceable(tasks: readonly Task[]): boolean {
  const live = tasks.filter(isLive)
  const waits = (task: Task) =>
    (task.status.state > TaskState.New && hasPlacementError(task)) || task.status.data?.fault !== undefined
  return live.length > 0 && live.every(waits)
}

/** Whether a slot's task has exited with code 0, and is being restarted. */
export function isBetweenRuns(tasks: readonly Task[]): boolean {
  const last = findLastEnded(tasks)
  const restartsIt = (task: Task) => task === last || task.restart !== undefined
  return last !== undefined && hasCompleted(last) && tasks.filter(isLive).every(restartsIt)
}

function findLastEnded(tasks: readonly Task[]): Task | undefined {
  return tasks.filter(isDead).sort((a, b) => statusTimeMs(b) - statusTimeMs(a))[0]
}
