// A release is one version of a service's spec. During an update, slots (replicas) that are not updated yet restart
// with their old release, so the service must store it. This file reads from the tasks which release is the
// last good one, and which others still hold a slot.
import { groupBy } from '../../../env/group-by.js'
import { monitorPeriodMs } from '../../../model/services/monitor-period.js'
import type { GoodRelease, Release, Service, Task } from '../../../model/objects.js'
import {
  getFallbackRelease,
  isUnproven,
  listLiveReleases,
  getRelease,
  runsNoTasks,
  copyRelease,
  getReleases,
  setReleases,
} from '../../../model/services/releases.js'
import { isJob } from '../../../model/services/service-mode.js'
import { listDataTargets } from '../../../model/volumes/service-data.js'
import { neverStarted } from '../../../model/tasks/task-failure.js'
import {
  isActiveTask,
  isAssigned,
  isDead,
  isLive,
  isRunning,
  isServing,
} from '../../../model/tasks/task-predicates.js'
import { TaskState, taskStateName } from '../../../model/tasks/task-state.js'
import { hasFailures, isPaused, isUpdating, lacksVerdict } from '../../../model/services/update-state.js'
import { slotKey } from '../../../store/index-keys.js'
import type { Tx, View } from '../../../store/store.js'
import { findCurrentTask, mayHaveStarted, getSlotRelease } from '../../policy/current-task.js'
import { hasDoneItsWork } from '../completion.js'
import { isSameExceptPlacement } from '../../policy/same-spec.js'
import { hasUnfinishedUpdate, isTaskDirty } from '../dirty.js'
import { countFailures, isUnstable, lifetimeMs } from '../restart-policy.js'
import { listFillingTasks } from '../slot.js'
import { listSlots } from '../status/service-state.js'
import { isHealthy } from '../status/stage.js'

/**
 * Returns the last release of a service that has worked. A write that replaces the spec stores the result,
 * so that old slots can restart with that release, and a rollback can return to it.
 * @param nowMs cluster time.
 * @param isSuperseded whether the caller is storing a newer release. A running update without failures then counts as
 *   having worked once its tasks serve, without the full monitor period.
 */
export function findLastGoodRelease(
  view: View,
  service: Service,
  nowMs: number,
  isSuperseded = false,
): GoodRelease | undefined {
  const { good } = getReleases(service)
  const current = { ...copyRelease(service), untilMs: nowMs }
  // A cron job's release is good once its dependencies are met.
  if (service.cron !== undefined) return service.waitsFor === undefined ? current : good
  // Each update of a job asks for a new run, so the old release is never needed.
  if (isJob(service.spec) || service.isComplete) return undefined
  // A user may stop a service so that its old release does not run during a migration.
  if (service.isStopped && good === undefined) return undefined

  if (hasReleaseWorked(view, service, nowMs, isSuperseded)) return current
  if (good === undefined) return undefined
  const onData = findNewestOnData(service, view.tasks.by('service', service.id))
  return onData === undefined ? good : { ...good, versionOnData: onData.specVersion }
}

/** Whether the service's current spec has worked. See `findLastGoodRelease` for the parameters. */
function hasReleaseWorked(view: View, service: Service, nowMs: number, isSuperseded: boolean): boolean {
  const skipsMonitor = isSuperseded && isUpdating(service) && !hasFailures(service)
  if (isUnfinished(view, service, nowMs, skipsMonitor)) {
    // The update is unfinished, so the spec is known to work only if the update is a rollback to the good release.
    return getReleases(service).good?.specVersion === service.specVersion
  }
  if (hasOnlyWaited(view, service)) return false
  return view.tasks.by('service', service.id).some((task) => showsSuccess(view, service, task, nowMs))
}

/**
 * Whether the newest release waits for its dependencies, and has never had a container. An edit must not keep it as an
 * earlier release, because those start without waiting, and would skip the migration.
 */
export function hasOnlyWaited(view: View, { id, spec, waitsFor }: Service): boolean {
  const hasRun = (task: Task) =>
    task.status.container !== undefined && isSameExceptPlacement(task.spec, spec.TaskTemplate ?? {})
  return waitsFor !== undefined && !view.tasks.by('service', id).some(hasRun)
}

/**
 * Stores the newest release that has run on the service's data (`versionOnData`), because the task reaper may soon
 * delete the only task that shows this.
 * @param tasks all tasks of one slot.
 */
export function storeVersionOnData(tx: Tx, service: Service, tasks: readonly Task[]): Service {
  const good = getFallbackRelease(service)
  if (good === undefined) return service
  const haveRun = tasks.filter(({ status }) => status.state >= TaskState.Running)
  const versionOnData = findNewestOnData(service, haveRun)?.specVersion
  if (versionOnData === undefined || versionOnData === good.versionOnData) return service
  return tx.update('services', service.id, setReleases({ good: { ...good, versionOnData } }))
}

/**
 * Returns the newest release, among those after the good one, that may have run on the service's data. That release may
 * have upgraded the data, so that the good release can no longer read it.
 */
function findNewestOnData(service: Service, tasks: readonly Task[]): Release | undefined {
  const versions = new Set([getReleases(service).good?.versionOnData])
  for (const task of tasks) {
    if (isUnproven(service, task) && mayHaveWrittenData(service, task)) versions.add(task.specVersion)
  }
  return listLiveReleases(service).find(({ specVersion }) => versions.has(specVersion))
}

function mayHaveWrittenData(service: Service, task: Task): boolean {
  const hasCrashed = task.status.state === TaskState.Failed && task.status.failure !== 'start'
  if (!mayHaveStarted(task) && !hasCrashed) return false
  if (task.data?.expected !== undefined || task.assignment?.volumes !== undefined) return true
  return listDataTargets(getRelease(service, task).spec).length > 0
}

/**
 * Returns `Releases.held` for a write that replaces the service's spec. These are the releases, besides the good
 * one and the new one, that some slot runs and would restart with.
 * @param good the write's `findLastGoodRelease`.
 * @param nextVersion the write's `specVersion`.
 */
export function listHeldReleases(
  view: View,
  service: Service,
  good: GoodRelease | undefined,
  nextVersion: number,
): readonly Release[] {
  if (isJob(service.spec) || good?.specVersion === service.specVersion) return []
  const tasks = view.tasks.by('service', service.id)
  // Without a good release, keep none if the service is stopped, because its old release must not start again by
  // itself. Also keep none if no task ever had a node, because that release's dependencies may still be unmet.
  if (good === undefined && (runsNoTasks(service) || !tasks.some(isAssigned))) return []

  const neededVersions = new Set([good?.versionOnData])
  for (const slotTasks of groupBy(tasks, slotKey).values()) {
    const current = findCurrentTask(slotTasks)
    if (current === undefined) continue
    neededVersions.add(getSlotRelease(service, current).specVersion)
    // A task that is starting needs two releases: its own if it succeeds, and the earlier one if it does not.
    if (isActiveTask(current)) neededVersions.add(current.specVersion)
    if (current.status.state < TaskState.Running) neededVersions.add(current.rollout?.returnsTo)
  }
  // These two have roles of their own.
  neededVersions.delete(good?.specVersion)
  neededVersions.delete(nextVersion)
  if (hasOnlyWaited(view, service)) neededVersions.delete(service.specVersion)

  return listLiveReleases(service).filter(({ specVersion }) => neededVersions.has(specVersion))
}

/**
 * Whether some slot does not run the service's newest release stably yet. A paused update counts as finished once all
 * slots do, because its failure was then temporary.
 * @param nowMs cluster time.
 * @param skipsMonitor whether a task only needs to serve.
 */
export function isUnfinished(view: View, service: Service, nowMs: number, skipsMonitor = false): boolean {
  if (isJob(service.spec)) return false
  if (getFallbackRelease(service) === undefined && !hasUnfinishedUpdate(view, service)) return false
  if (lacksVerdict(service)) return true

  const tasks = listSlots(view, service).flatMap((slot) => listFillingTasks(service, slot))
  if (tasks.length === 0) return true
  for (const task of tasks) {
    if (isTaskDirty(service, task, view.nodes.get(task.nodeId))) return true
    const works = isStable(service, task, nowMs, skipsMonitor) || hasDoneItsWork(view, service, task)
    if (!works) return true
  }
  return false
}

/**
 * Whether failed tasks have paused the update, and their replacements run stably by now.
 * @param nowMs cluster time.
 */
export function hasFaultPassed(view: View, service: Service, nowMs: number): boolean {
  if (!isPaused(service) || !hasFailures(service)) return false
  const tasks = view.tasks
    .by('service', service.id)
    .filter((task) => isLive(task) && task.restart?.failedUpdate && task.specVersion === service.specVersion)
  return tasks.length > 0 && tasks.every((task) => isStable(service, task, nowMs))
}

function isStable(service: Service, task: Task, nowMs: number, skipsMonitor = false): boolean {
  if (!isServing(task) || isUnstable(task, nowMs)) return false
  return skipsMonitor || isHealthy(service, task, nowMs)
}

/** Whether a task shows that its service has worked, even if it is down now. */
function showsSuccess(view: View, service: Service, task: Task, nowMs: number): boolean {
  const { status } = task
  // The history may hold tasks of earlier releases.
  if (!isSameExceptPlacement(task.spec, service.spec.TaskTemplate ?? {})) return false
  // At least one earlier task of this slot did not fail quickly.
  const { attempts = 0, quickFailures = 0 } = task.restart ?? {}
  if (attempts > quickFailures) return true
  if (hasDoneItsWork(view, service, task)) return true
  if (task.verdict !== undefined) return task.verdict === 'healthy'
  if (isRunning(task)) return countFailures(task) === 0 || isHealthy(service, task, nowMs)
  const hasRun = isDead(task) && !neverStarted(taskStateName(status.state), status.failure)
  return hasRun && lifetimeMs(task) >= monitorPeriodMs(service.spec.UpdateConfig)
}
