import { groupBy } from '../../../env/group-by.js'
import { monitorPeriodMs } from '../../../model/services/monitor-period.js'
import type { GoodRelease, Release, Service, Task } from '../../../model/objects.js'
import {
  getFallbackRelease,
  isUnproven,
  liveReleases,
  getRelease,
  runsNoTasks,
} from '../../../model/services/releases.js'
import { isJob } from '../../../model/services/service-mode.js'
import { dataTargets } from '../../../model/volumes/service-data.js'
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
import { isPaused, isUpdating, lacksVerdict } from '../../../model/services/update-state.js'
import { slotKey } from '../../../store/index-keys.js'
import type { Tx, View } from '../../../store/store.js'
import { findCurrentTask, mayHaveStarted, releaseOfSlot } from '../../policy/current-task.js'
import { hasDoneItsWork } from '../completion.js'
import { sameButPlacement } from '../../policy/same-spec.js'
import { hasUnfinishedUpdate, isTaskDirty } from '../dirty.js'
import { countFailures, isUnstable, lifetimeMs } from '../restart-policy.js'
import { fillingTasks } from '../slot.js'
import { listSlots } from '../status/service-state.js'
import { isHealthy } from '../status/stage.js'

/**
 * Returns the last release that has worked, for a write that replaces the service's spec. A job has none, because each
 * of its updates asks for a new run. A cron job's release is good once it has met its dependencies.
 * @param nowMs cluster time.
 * @param isSuperseded whether a newer release follows. An update without failures then needs no full monitor period.
 */
export function lastGoodRelease(
  view: View,
  service: Service,
  nowMs: number,
  isSuperseded = false,
): GoodRelease | undefined {
  const { id, spec, specVersion, good } = service
  const current = { ...storedRelease(service), untilMs: nowMs }
  if (service.cron !== undefined) return service.waitsFor === undefined ? current : good
  if (isJob(spec) || service.isComplete) return undefined
  // A user may stop a service so that its old release does not run during a migration.
  if (service.isStopped && good === undefined) return undefined
  const tasks = view.tasks.by('service', id)
  const skipsMonitor = isSuperseded && isUpdating(service) && !hasFailures(service)
  const hasWorked = isUnfinished(view, service, nowMs, skipsMonitor)
    ? good?.specVersion === specVersion
    : tasks.some((task) => showsSuccess(view, service, task, nowMs))
  if (hasWorked) return current
  const onData = newestOnData(service, tasks)
  return good && onData ? { ...good, versionOnData: onData.specVersion } : good
}

/**
 * Stores which release has run on the service's data, because the reaper may soon delete the only task that shows it.
 * @param tasks all tasks of one slot.
 */
export function storeVersionOnData(tx: Tx, service: Service, tasks: readonly Task[]): Service {
  const good = getFallbackRelease(service)
  if (good === undefined) return service
  const haveRun = tasks.filter(({ status }) => status.state >= TaskState.Running)
  const versionOnData = newestOnData(service, haveRun)?.specVersion
  if (versionOnData === undefined || versionOnData === good.versionOnData) return service
  return tx.update('services', service.id, { good: { ...good, versionOnData } })
}

/** Returns the newest release after the good one that may have run on the service's data. */
function newestOnData(service: Service, tasks: readonly Task[]): Release | undefined {
  const hasCrashed = ({ status: { state, failure } }: Task) =>
    state === TaskState.Failed && failure !== 'start'
  const hasData = (task: Task) =>
    (task.data?.expected ?? task.assignment?.volumes) !== undefined ||
    dataTargets(getRelease(service, task).spec).length > 0
  const versions = tasks
    .filter(
      (task) => isUnproven(service, task) && (mayHaveStarted(task) || hasCrashed(task)) && hasData(task),
    )
    .map(({ specVersion }) => specVersion)
  return liveReleases(service).find(
    ({ specVersion }) => versions.includes(specVersion) || specVersion === service.good?.versionOnData,
  )
}

/**
 * Returns `Service.slotReleases` for a write that replaces the service's spec: the releases that its slots may heal with.
 * @param good the write's `lastGoodRelease`.
 * @param nextVersion the write's `specVersion`.
 */
export function findSlotReleases(
  view: View,
  service: Service,
  good: GoodRelease | undefined,
  nextVersion: number,
): Service['slotReleases'] {
  if (isJob(service.spec) || good?.specVersion === service.specVersion) return undefined
  const tasks = view.tasks.by('service', service.id)
  // A stopped release must not start by itself, and one that has never had a node may have unmet dependencies.
  if (good === undefined && (runsNoTasks(service) || !tasks.some(isAssigned))) return undefined
  const needed = new Set([good?.versionOnData])
  for (const current of [...groupBy(tasks, slotKey).values()].flatMap(
    (slot) => findCurrentTask(slot) ?? [],
  )) {
    needed.add(releaseOfSlot(service, current).specVersion)
    // A start that is under way may succeed, or give the slot back.
    if (isActiveTask(current)) needed.add(current.specVersion)
    if (current.status.state < TaskState.Running) needed.add(current.rollout?.returnsTo)
  }
  const slotReleases = liveReleases(service)
    .filter(
      ({ specVersion: version }) =>
        needed.has(version) && version !== good?.specVersion && version !== nextVersion,
    )
    .map(storedRelease)
  return slotReleases.length === 0 ? undefined : slotReleases
}

function storedRelease({ spec, specVersion, registryAuth }: Release): Release {
  return { spec, specVersion, ...(registryAuth !== undefined && { registryAuth }) }
}

/**
 * Whether the service's release has yet to work in some slot. An update that was paused by a passing fault is finished
 * once all slots run it stably.
 * @param nowMs cluster time.
 * @param skipsMonitor whether a task only needs to serve.
 */
export function isUnfinished(view: View, service: Service, nowMs: number, skipsMonitor = false): boolean {
  if (
    isJob(service.spec) ||
    (getFallbackRelease(service) === undefined && !hasUnfinishedUpdate(view, service))
  )
    return false
  const works = (task: Task) =>
    !isTaskDirty(service, task, view.nodes.get(task.nodeId)) &&
    (isStable(service, task, nowMs, skipsMonitor) || hasDoneItsWork(view, service, task))
  const tasks = listSlots(view, service).flatMap((slot) => fillingTasks(service, slot))
  return lacksVerdict(service) || tasks.length === 0 || !tasks.every(works)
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

const hasFailures = ({ updateStatus }: Service) => (updateStatus?.rollout?.failures ?? 0) > 0

const isStable = (service: Service, task: Task, nowMs: number, skipsMonitor = false) =>
  isServing(task) && !isUnstable(task, nowMs) && (skipsMonitor || isHealthy(service, task, nowMs))

/** Whether a task shows that its service has worked, even if it is down now. */
function showsSuccess(view: View, service: Service, task: Task, nowMs: number): boolean {
  const { status, restart: { attempts = 0, quickFailures = 0 } = {} } = task
  // The history may hold tasks of earlier releases.
  if (!sameButPlacement(task.spec, service.spec.TaskTemplate ?? {})) return false
  if (attempts > quickFailures || hasDoneItsWork(view, service, task)) return true
  if (task.verdict !== undefined) return task.verdict === 'healthy'
  if (isRunning(task)) return countFailures(task) === 0 || isHealthy(service, task, nowMs)
  const hasRun = isDead(task) && !neverStarted(taskStateName(status.state), status.failure)
  return hasRun && lifetimeMs(task) >= monitorPeriodMs(service.spec.UpdateConfig)
}
