// Decides whether a new task has worked (`healthy`) or not (`failed`). This verdict is stored in the task and never
// changes. Rollouts and deployments only count the stored verdicts. An update by a Docker client fails a slot (replica)
// at its first crash, as in Docker, while `skep deploy` allows a few tries. See "One verdict for each task" in
// ../DESIGN.md.
import { type Service, type Task, type TaskVerdict } from '../../../model/objects.js'
import { getStackName } from '../../../model/stacks/stack.js'
import {
  isDead,
  isMonitored,
  isServing,
  mustListen,
  runsOnlyOnce,
} from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import {
  hasFailures,
  isJudgedByTraffic,
  isRollback,
  isUpdating,
} from '../../../model/services/update-state.js'
import type { View } from '../../../store/schema.js'
import { mustComplete } from '../../policy/completion.js'
import { findOpenDeployment } from '../../policy/deployments.js'
import { findPredecessor } from '../../policy/successors.js'
import { hasDoneItsWork } from '../completion.js'
import { hasNamedRelease, isTaskDirty } from '../dirty.js'
import { countFailures, hasCompletedRun, isFailure, maxFailures, shouldRestart } from '../restart-policy.js'
import { updateRules } from '../spec.js'
import { getExtraMonitorMs } from '../status/stage.js'
import { wouldRevert } from '../../policy/current-task.js'
import { isExcused } from './excuses.js'

/**
 * Returns the verdict on a task, or undefined if there is none yet. A task can also end without a verdict, for example
 * in a reboot. It then counts neither for nor against its release.
 * @param ranMs how long an ended task was RUNNING; undefined if it never was, or if that is unknown.
 */
export function judgeTask(view: View, service: Service, task: Task, ranMs?: number): TaskVerdict | undefined {
  if (isDead(task)) return judgeEndedTask(view, service, task, ranMs)

  if (task.status.failure === 'unhealthy') {
    // Docker fails an update when a health check gives up. A deployment waits, because the task may still recover.
    return isDockerUpdate(view, service) ? 'failed' : undefined
  }
  if (!task.status.isHealthy || !isServing(task)) return undefined
  // A task that must complete, such as a migration, is judged by its exit.
  if (mustComplete(view, service)) return undefined
  return 'healthy'
}

function judgeEndedTask(
  view: View,
  service: Service,
  task: Task,
  ranMs: number | undefined,
): TaskVerdict | undefined {
  // The task's node is gone, so it is unknown how the task ended.
  if (task.status.state === TaskState.Orphaned) return undefined
  if (hasSucceeded(view, service, task, ranMs)) return 'healthy'

  const hasLostContainer = task.status.failure === 'lost'
  if (isDockerUpdate(view, service)) {
    // Docker counts even a reboot as a failure. With a canary, the error rate decides instead.
    if (hasLostContainer && isJudgedByTraffic(service)) return undefined
    return 'failed'
  }
  if (hasLostContainer || isExcused(view, service, task)) return undefined
  return 'failed'
}

/** Whether this task was its slot's last try, so that the slot counts as a failure of the update. Call it after `judgeTask`. */
export function failsSlot(view: View, service: Service, task: Task): boolean {
  if (!hasNewestRelease(view, service, task)) return false
  // Each slot counts only once in each update.
  const isMarkStale = isUpdating(service) && !hasFailures(service)
  if (task.restart?.failedUpdate && !isMarkStale) return false
  if (isDockerUpdate(view, service)) return task.verdict === 'failed' && !awaitsItsTurn(service, task)

  if (!isFailure(task) || isExcused(view, service, task)) return false
  if (countFailures(task) >= maxFailures) return true
  // The release gets no further try: the slot stays down, or returns to its earlier release.
  return !shouldRestart(task) || wouldRevert(service, task)
}

/**
 * Whether an added replica falls back to the older release, in an update that tolerates failures. The update would
 * complete without a failed slot, so this one gets a candidate like all others, which is restarted until it works.
 */
function awaitsItsTurn(service: Service, task: Task): boolean {
  const { failureAction, maxFailureRatio } = updateRules(service)
  if (failureAction !== 'continue' && maxFailureRatio === 0) return false
  // A former candidate has `notBeforeMs`, and has had its turn.
  return task.notBeforeMs === undefined && wouldRevert(service, task)
}

function hasNewestRelease(view: View, service: Service, task: Task): boolean {
  // A change of the placement gives a release a new version, but may keep its tasks. So compare the specs.
  if (isMonitored(task)) return !isTaskDirty(service, task, view.nodes.get(task.nodeId))
  return task.specVersion === service.specVersion
}

/**
 * Whether the service is in an update that belongs to no deployment, such as one by `docker service update`. Docker's
 * rule then applies: a slot fails at its first failure.
 */
function isDockerUpdate(view: View, service: Service): boolean {
  if (!isUpdating(service)) return false
  if (service.compose === undefined) return true
  const deployment = findOpenDeployment(view, getStackName(service))
  if (deployment === undefined) return true
  const belongsToDeployment = isRollback(service) || hasNamedRelease(view, deployment, service)
  return !belongsToDeployment
}

/** Whether an ended task has outlasted its monitor period, or was meant to end. */
function hasSucceeded(view: View, service: Service, task: Task, ranMs: number | undefined): boolean {
  const isDone = hasDoneItsWork(view, service, task)
  if (mustComplete(view, service)) return isDone

  // Docker's updates count an early exit with 0 as a failure, because the restart condition `on-failure` does not
  // show that a task is meant to exit: servers use it too.
  const mayExit = task.origin?.fromCompose === true || !isUpdating(service)
  if (isDone) {
    if (!mayExit && !runsOnlyOnce(task)) return false
    // A task that exits while the old task still serves can never replace it.
    return findPredecessor(view, task) === undefined
  }
  // A worker may exit with 0 after each batch, and rely on its restart policy.
  if (mayExit && !mustListen(task) && hasCompletedRun(task, ranMs)) return true

  // For a task from `skep deploy`, the node measures the monitor period. For any other task, the leader does.
  if (isMonitored(task)) return task.status.isHealthy === true
  if (ranMs === undefined) return false
  return ranMs >= updateRules(service).monitorMs + getExtraMonitorMs(service, task)
}
