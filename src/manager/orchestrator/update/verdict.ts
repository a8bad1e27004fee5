// Decides whether a new task has worked (`healthy`) or not (`failed`). This verdict is stored in the task and never
// changes. Rollouts and deployments only count the stored verdicts. There are two rules, Docker's and Skep's, and
// `chooseRule` gives each update one of them. See "One verdict for each task" in ../DESIGN.md.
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
  isAutoRollback,
} from '../../../model/services/update-state.js'
import type { View } from '../../../store/schema.js'
import { mustComplete } from '../../policy/completion.js'
import { findOpenDeployment, hasBeenHealthy } from '../../policy/deployments.js'
import { findPredecessor } from '../../policy/successors.js'
import { hasDoneItsWork } from '../completion.js'
import { isTaskDirty } from '../dirty.js'
import { countFailures, hasCompletedRun, isFailure, maxFailures, shouldRestart } from '../restart-policy.js'
import { updateRules } from '../spec.js'
import { getExtraMonitorMs } from '../status/stage.js'
import { wouldRevert } from '../../policy/current-task.js'
import { isExcused } from './excuses.js'
import { hasNamedRelease } from '../../releases/deployed.js'

/** A task of a service, with what the rules need to know about it. */
export interface Judged {
  readonly view: View
  readonly service: Service
  readonly task: Task
  /** How long an ended task was RUNNING. Undefined if it never was, or if that is unknown. */
  readonly ranMs?: number | undefined
}

interface Rule {
  /**
   * Returns the verdict on a task, or undefined if there is none yet. A task that ends without one counts neither for
   * nor against its release.
   */
  judge(judged: Judged): TaskVerdict | undefined
  /** Whether a task of the newest release was its slot's last try. The task has its verdict by now. */
  isLastTry(judged: Judged): boolean
  /** For how long an update waits for a running task to accept connections, unless the service has a deadline. */
  readonly listenMinutes?: number
}

/** A slot fails at its first failure. Behaviour: moby/swarmkit manager/orchestrator/update/updater.go. */
const dockerRule: Rule = {
  judge(judged) {
    const { service, task } = judged
    if (!isDead(task)) return task.status.failure === 'unhealthy' ? 'failed' : judgeRunning(judged)
    // In a Docker spec, the restart condition `on-failure` does not show that a task is meant to exit: servers use it
    // too. So an early exit with 0 is a failure.
    const mayExit = service.compose !== undefined || runsOnlyOnce(task)
    if (hasSucceeded(judged, mayExit)) return 'healthy'
    // Docker counts even a reboot as a failure. With a canary, the error rate decides instead.
    return task.status.failure === 'lost' && isJudgedByTraffic(service) ? undefined : 'failed'
  },
  isLastTry(judged) {
    const { service, task } = judged
    return (task.verdict === 'failed' || endedBeforeFirstCheck(judged)) && !awaitsItsTurn(service, task)
  },
  // Docker's clients have no timeout of their own.
  listenMinutes: 5,
}

/** A slot fails at its third failure in a row. A task whose health check has given up may still recover. */
const skepRule: Rule = {
  judge(judged) {
    const { view, service, task } = judged
    if (!isDead(task)) return task.status.failure === 'unhealthy' ? undefined : judgeRunning(judged)
    if (hasSucceeded(judged, true)) return 'healthy'
    return task.status.failure === 'lost' || isExcused(view, service, task) ? undefined : 'failed'
  },
  isLastTry({ view, service, task }) {
    if (!isFailure(task) || isExcused(view, service, task)) return false
    // The release may also get no further try: the slot stays down, or returns to its earlier release.
    return countFailures(task) >= maxFailures || !shouldRestart(task) || wouldRevert(service, task)
  },
}

/**
 * Returns Skep's rule for an update by `skep deploy` and for its automatic rollback, and Docker's for any other update.
 * Outside of an update, Skep's rule tells whether a start or a restart has worked.
 */
export function chooseRule(view: View, service: Service): Rule {
  if (!isUpdating(service)) return skepRule
  const deployment = findOpenDeployment(view, getStackName(service))
  if (service.compose === undefined || deployment === undefined) return dockerRule
  if (isRollback(service)) return isAutoRollback(service) ? skepRule : dockerRule
  const isDeployed =
    hasNamedRelease(view, deployment, service) && !hasBeenHealthy(deployment, service.spec.Name)
  return isDeployed ? skepRule : dockerRule
}

/** Returns the verdict on a task, or undefined if there is none yet. */
export function judgeTask(rule: Rule, judged: Judged): TaskVerdict | undefined {
  // The task's node is gone, so it is unknown how the task ended.
  return judged.task.status.state === TaskState.Orphaned ? undefined : rule.judge(judged)
}

/** Whether the task makes its slot count as a failure of the update. Call it after `judgeTask`. */
export function failsSlot(rule: Rule, judged: Judged): boolean {
  const { view, service, task } = judged
  // A change of the placement gives a release a new version, but may keep its tasks. So compare the specs.
  if (isTaskDirty(service, task, view.nodes.get(task.nodeId))) return false
  // Each slot counts only once in each update.
  const isMarkStale = isUpdating(service) && !hasFailures(service)
  if (task.restart?.failedUpdate && !isMarkStale) return false
  return rule.isLastTry(judged)
}

/** A running task is healthy once its node says so. One that must complete, such as a migration, is judged by its exit. */
function judgeRunning({ view, service, task }: Judged): TaskVerdict | undefined {
  return task.status.isHealthy && isServing(task) && !mustComplete(view, service) ? 'healthy' : undefined
}

/**
 * Whether an ended task has outlasted its monitor period, or was meant to end.
 * @param mayExit whether an exit with 0 can be a success.
 */
function hasSucceeded({ view, service, task, ranMs }: Judged, mayExit: boolean): boolean {
  const isDone = hasDoneItsWork(view, service, task)
  if (mustComplete(view, service)) return isDone
  // A task that exits while the old task still serves can never replace it.
  if (isDone) return mayExit && findPredecessor(view, task) === undefined
  // A worker may exit with 0 after each batch, and rely on its restart policy.
  if (mayExit && !mustListen(task) && hasCompletedRun(task, ranMs)) return true
  // Prefer the node's measurement, because a frozen node reports a crash late.
  if (isMonitored(task)) return task.status.isHealthy === true
  return ranMs !== undefined && ranMs >= updateRules(service).monitorMs
}

/** Whether a task that passed an early health check has ended within the time for which Docker would have watched it. */
function endedBeforeFirstCheck({ service, task, ranMs = Infinity }: Judged): boolean {
  const extraMs = getExtraMonitorMs(service, task)
  return extraMs > 0 && isDead(task) && ranMs < updateRules(service).monitorMs + extraMs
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
