// Gives each task its verdict, once. Everything else only counts verdicts. See DESIGN.md.
import { createdClusterMs, type Service, type Task, type TaskVerdict } from '../../../model/objects.js'
import { isOneOff } from '../../../model/services/one-off.js'
import { getStackName } from '../../../model/stacks/stack.js'
import {
  hasHealthCheck,
  isActiveTask,
  isCandidate,
  isDead,
  isMonitored,
  isServing,
  mustListen,
  runsOnlyOnce,
  standsBy,
} from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import { isJudgedByTraffic, isRollback, isUpdating } from '../../../model/services/update-state.js'
import { slotKey } from '../../../store/index-keys.js'
import type { View } from '../../../store/schema.js'
import { mustComplete } from '../../policy/completion.js'
import { hasChanged, openDeployment } from '../../policy/deployments.js'
import { findPredecessor } from '../../policy/successors.js'
import { hasDoneItsWork } from '../completion.js'
import { relatedServices } from '../dependencies/related.js'
import { hasNamedRelease, isTaskDirty } from '../dirty.js'
import {
  countFailures,
  followsCompletedRun,
  hasCompletedRun,
  isFailure,
  maxFailures,
  shouldRestart,
} from '../restart-policy.js'
import { statusTimeMs, updateRules } from '../spec.js'
import { extraWatchMs } from '../status/stage.js'
import { wouldRevert } from '../../policy/current-task.js'

/** How long a new service with a closed port excuses the crashes of others. */
const slowPortMs = 60_000

/**
 * Returns the verdict on a task, or undefined while it is undecided. A task that ends undecided says nothing about its
 * release.
 * @param ranMs how long an ended task was RUNNING; undefined if it never was, or if that is unknown.
 */
export function judgeTask(view: View, service: Service, task: Task, ranMs?: number): TaskVerdict | undefined {
  const { state, failure } = task.status
  if (!isDead(task)) {
    if (failure === 'unhealthy') return isDockerUpdate(view, service) ? 'failed' : undefined
    return task.status.isHealthy && isServing(task) && !mustComplete(view, service) ? 'healthy' : undefined
  }
  if (state === TaskState.Orphaned) return undefined
  if (hasSucceeded(view, service, task, ranMs)) return 'healthy'
  // Docker counts a reboot as a failure. With a canary, the error rate decides instead.
  if (isDockerUpdate(view, service))
    return failure === 'lost' && isJudgedByTraffic(service) ? undefined : 'failed'
  if (failure === 'lost') return undefined
  return isExcused(view, service, task) ? undefined : 'failed'
}

/** Whether a task has crashed, and may only need another one that is still starting. */
export function isExcused(view: View, service: Service, task: Task): boolean {
  const { state, failure } = task.status
  const mayNeedAnother = state === TaskState.Failed && failure !== 'start' && shouldRestart(task)
  return mayNeedAnother && isAnotherStarting(view, service, statusTimeMs(task))
}

/** Whether a task that has its verdict fails its slot, because it was the last try. */
export function failsSlot(view: View, service: Service, task: Task): boolean {
  // A change of the placement gives a release a new version, and keeps its tasks.
  const isOfRelease = isMonitored(task)
    ? !isTaskDirty(service, task, view.nodes.get(task.nodeId))
    : task.specVersion === service.specVersion
  if (!isOfRelease || task.restart?.failedUpdate) return false
  if (isDockerUpdate(view, service)) return task.verdict === 'failed'
  if (!isFailure(task) || isExcused(view, service, task)) return false
  return countFailures(task) >= maxFailures || !shouldRestart(task) || wouldRevert(service, task)
}

/** Whether an update is running that no deployment has begun. It keeps Docker's rule: the first failure counts. */
function isDockerUpdate(view: View, service: Service): boolean {
  if (!isUpdating(service)) return false
  const deployment = service.compose && openDeployment(view, getStackName(service))
  return deployment === undefined || !(isRollback(service) || hasNamedRelease(view, deployment, service))
}

/** Whether an ended task has outlasted its monitor period, or was meant to end. */
function hasSucceeded(view: View, service: Service, task: Task, ranMs: number | undefined): boolean {
  const isDone = hasDoneItsWork(view, service, task)
  if (mustComplete(view, service)) return isDone
  // Docker's updates count an early exit with 0 as a failure, because servers have `on-failure` too.
  const mayExit = task.origin?.fromCompose === true || !isUpdating(service)
  // A task that exits while its predecessor still serves can never replace it.
  if (isDone) return (mayExit || runsOnlyOnce(task)) && findPredecessor(view, task) === undefined
  if (mayExit && !mustListen(task) && hasCompletedRun(task, ranMs)) return true
  if (isMonitored(task)) return task.status.isHealthy === true
  return ranMs !== undefined && ranMs >= updateRules(service).monitorMs + extraWatchMs(service, task)
}

/**
 * Whether a task of the service's deployment is on its first start. Many programs crash until another service is up,
 * often without `depends_on`, or while another replica migrates their database.
 * @param nowMs cluster time.
 */
function isAnotherStarting(view: View, service: Service, nowMs: number): boolean {
  const deployment = openDeployment(view, getStackName(service))
  const dependencies = relatedServices(view, [service], 'dependencies')
  // A dependent may be waiting for this very service.
  const dependents = relatedServices(view, [service], 'dependents')
  for (const other of view.services.by('stack', getStackName(service))) {
    if (dependents.includes(other) || other.cron !== undefined || isOneOff(other.spec)) continue
    // A task that an earlier deployment has left starting must not excuse the crashes of all later ones.
    const sinceMs =
      deployment && !hasChanged(deployment, other.spec.Name) ? deployment.attempt.startedAtMs : 0
    for (const task of view.tasks.by('service', other.id)) {
      if (createdClusterMs(task) < sinceMs) continue
      if (deployment && other.id !== service.id && mayOpenPort(task, nowMs)) return true
      if (!isOnFirstTry(view, task)) continue
      if (!isServing(task) || mustComplete(view, other)) return true
      // A database opens its port, and then loads its data. Only a health check tells when that is over.
      if (dependencies.includes(other) && isMonitored(task) && !hasHealthCheck(task)) return true
    }
  }
  return false
}

/**
 * Whether a task counts as a worker only because it has yet to open its port, and no earlier release tells. It may be a
 * database that is still starting. @param nowMs cluster time.
 */
function mayOpenPort(task: Task, nowMs: number): boolean {
  const { portWait } = task.status
  if (portWait?.kind !== 'timed-out' || !portWait.namesPort || !isActiveTask(task)) return false
  const isFirst = task.rollout?.predecessor === undefined && task.restart === undefined
  return isFirst && nowMs - statusTimeMs(task) < slowPortMs
}

/** Whether an undecided task is under way, and follows neither a crash nor a completed run. */
function isOnFirstTry(view: View, task: Task): boolean {
  if (!isActiveTask(task) || task.verdict !== undefined || task.restart?.quickFailures) return false
  if (followsCompletedRun(view.tasks.by('slot', slotKey(task)), task)) return false
  // These wait for a node, for their image or data, or for other slots to serve. That may never end.
  const { state, err, data } = task.status
  const isBlocked =
    (state < TaskState.Starting && err) || data?.fault || (isCandidate(task) && standsBy(task))
  return !isBlocked
}
