// Computes the state of one slot (replica) from its current and earlier tasks, with a reason for users, such as `web.1
// exited with code 1 on node-2`. `service-state.ts` combines the slots' states into the service's state.
import { monitorPeriodMs } from '../../../model/services/monitor-period.js'
import { isOutOfService } from '../../../model/nodes/node-absence.js'
import { getHostname, createdClusterMs, type Service, type Task } from '../../../model/objects.js'
import { getFallbackRelease } from '../../../model/services/releases.js'
import { getServiceMode } from '../../../model/services/service-mode.js'
import {
  endedByItself,
  hasCompleted,
  hasFailed,
  hasPlacementError,
  isActiveTask,
  isDesired,
  isLive,
  isRunning,
  findNewestTask,
  getPortFault,
} from '../../../model/tasks/task-predicates.js'
import { describeTaskEnd } from '../../../model/tasks/task-end.js'
import { TaskState, taskStateName } from '../../../model/tasks/task-state.js'
import type { View } from '../../../store/schema.js'
import { hasDoneItsWork } from '../completion.js'
import { findRepeatedCrash } from '../crashes.js'
import type { NodeOf } from '../node.js'
import { followsCompletedRun, isUnstable, lifetimeMs, mayHaveCompletedRun } from '../restart-policy.js'
import { listFillingTasks, type SlotContext } from '../slot.js'
import { statusTimeMs } from '../spec.js'
import { isTaskDirty } from '../dirty.js'

/** The state of one replica. */
export interface SlotState {
  /**
   * `failing`: the replica's last task failed or ended early, and no replacement runs.
   * `recovering`: a replacement runs, but several tasks before it have ended early, and it has not outlasted them yet.
   * `resting`: a worker has completed a run, and waits for its restart.
   * `done`: its task completed, as it was meant to.
   * `exited`: a task exited with code 0 before its work was done, or any task lost its node. It will not be restarted.
   */
  readonly state: 'running' | 'resting' | 'done' | 'exited' | 'waiting' | 'failing' | 'recovering'
  /** Why the slot is not running, resting or done. */
  readonly reason: string
  /** The task whose end `reason` describes. */
  readonly ended?: Task
  /**
   * Set if the slot's old task keeps running because its replacement is not ready. Says what the replacement waits for,
   * or how it failed.
   */
  readonly blockedReason?: string
  /** True if the slot's task must still be replaced by one with the current spec. */
  readonly isOutdated: boolean
}

export interface SlotFacts {
  readonly service: Service
  readonly nodeOf: NodeOf
  /** Whether a task has exited with 0 and was meant to end. See `hasDoneItsWork`. */
  readonly isDone: (task: Task) => boolean
  /** The current cluster time. */
  readonly nowMs: number
}

/** Reads the facts that the states of a service's slots depend on. @param nowMs cluster time. */
export function collectSlotFacts(view: View, service: Service, nowMs: number): SlotFacts {
  return {
    service,
    nodeOf: (id) => view.nodes.get(id),
    isDone: (task) => hasDoneItsWork(view, service, task),
    nowMs,
  }
}

/** Returns a slot's state, or undefined if the slot is about to get a new task or be removed. */
export function computeSlotState(tasks: readonly Task[], facts: SlotFacts): SlotState | undefined {
  const filling = listFillingTasks(facts.service, tasks)
  const running = filling.find((task) => isSeenRunning(task, facts.nodeOf))
  const task = running ?? findNewestTask(filling)
  if (task === undefined) return undefined
  const isOutdated = mustBeReplaced(task, facts)
  if (task.requested?.retry === true) {
    return { state: 'waiting', reason: `${getSlotName(task)} starts again`, isOutdated }
  }

  // The task has stopped without a failure, and gets no replacement.
  if (hasCompleted(task) && !isLive(task)) {
    if (facts.isDone(task)) return { state: 'done', reason: '', isOutdated }
    return { state: 'exited', reason: exitReason(task, facts), ended: task, isOutdated }
  }
  if (!isDesired(task) && !endedByItself(task)) {
    const reason = `${getSlotName(task)} had to leave its node, and its restart policy does not start it again`
    return { state: 'exited', reason, ended: task, isOutdated }
  }

  const repeated =
    isDesired(task) && !task.status.err ? findRepeatedCrash(tasks, task, facts.nowMs) : undefined
  if (repeated !== undefined) {
    const reason = `${describeEndedTask(repeated, facts)}, again and again${hasCompleted(repeated) ? `: ${jobHint}` : ''}`
    return { state: running === undefined ? 'failing' : 'recovering', reason, ended: repeated, isOutdated }
  }

  const failed = findLastFailure(tasks, task)
  if (running !== undefined) {
    // A running task has an error while its container is paused.
    if (isActiveTask(task) && task.status.err) {
      return { state: 'waiting', reason: explainWaiting(task, facts), isOutdated }
    }
    if (failed === undefined || hasRecovered(running, failed, facts)) {
      const blockedReason = findBlockedReason(running, tasks, facts)
      return { state: 'running', reason: '', isOutdated, ...(blockedReason && { blockedReason }) }
    }
  }

  if (isResting(tasks, task)) return { state: 'resting', reason: '', isOutdated }
  // If the replacement for a failed task cannot be scheduled, report that instead of the earlier failure.
  if (failed === undefined || hasPlacementError(task)) {
    return { state: 'waiting', reason: explainWaiting(task, facts), isOutdated }
  }
  const state = running === undefined ? 'failing' : 'recovering'
  return { state, reason: failureReason(failed, task, facts), ended: failed, isOutdated }
}

/** Whether the slot is between two runs (see `hasCompletedRun`), and waits only for its restart delay. */
function isResting(tasks: readonly Task[], task: Task): boolean {
  const { desiredState, status } = task
  // The delay is over, and the task is not even prepared.
  const isLate = desiredState > TaskState.Ready && status.state < TaskState.Ready
  if (isLate || status.err) return false
  const isIdle = status.state < TaskState.Running || mayHaveCompletedRun(task)
  return isIdle && followsCompletedRun(tasks, task)
}

/**
 * How much longer than its failed predecessor a task must run to count as recovered. The same fault does not always
 * strike after exactly the same time.
 */
const recoveryMarginMs = 5000

/** Whether a running task has stayed up long enough to end a crash loop. */
function hasRecovered(running: Task, failed: Task, { service, nowMs }: SlotFacts): boolean {
  if (running.verdict === 'healthy' && failed.verdict !== 'healthy') return true
  if (!isUnstable(running, nowMs)) return true

  const uptimeMs = nowMs - statusTimeMs(running)
  const failedAfterMs = lifetimeMs(failed)
  // Each repeated failure adds the failed task's lifetime to the required uptime.
  const repeats = (running.restart?.quickFailures ?? 0) - 1
  if (repeats >= 1) return uptimeMs >= repeats * (failedAfterMs + recoveryMarginMs)

  // A single failure, such as a `docker kill`, is forgiven at once, unless it came right after the start. The lifetime
  // includes the container's start, so "right after" is two monitor periods.
  const monitorMs = monitorPeriodMs(service.spec.UpdateConfig)
  if (failedAfterMs >= 2 * monitorMs) return true
  return uptimeMs >= failedAfterMs + monitorMs
}

/** Says why a running task has not been replaced yet. @param tasks all tasks of its slot. */
function findBlockedReason(
  old: Task,
  tasks: readonly Task[],
  facts: SlotContext,
): SlotState['blockedReason'] {
  if (!mustBeReplaced(old, facts)) return undefined
  // Consider all tasks since the update began. The failed replacements can be older than `old`, because the slot may
  // have restarted with the earlier spec after they failed.
  const sinceMs = getFallbackRelease(facts.service)?.untilMs ?? createdClusterMs(old)
  const successors = tasks.filter(
    (task) => createdClusterMs(task) >= sinceMs && task.specVersion === facts.service.specVersion,
  )
  const waiting = successors.find(isActiveTask)
  // Prefer the most informative reason: a current error, then an earlier failure, then a plain "is preparing".
  if (waiting?.status.err) return explainWaiting(waiting, facts)
  const failed = findNewestTask(successors.filter(hasFailed))
  if (failed !== undefined) return describeEndedTask(failed, facts)
  return waiting === undefined ? undefined : explainWaiting(waiting, facts)
}

/** Whether the task is known to be running. The last status from a node that is down does not count. */
export function isSeenRunning(task: Task, nodeOf: SlotFacts['nodeOf']): boolean {
  return isRunning(task) && !isOutOfService(nodeOf(task.nodeId))
}

/**
 * Returns `task` if it failed. Otherwise returns the task that it restarts, if that one failed with the same spec. An
 * early exit with 0 is a failure too.
 */
function findLastFailure(tasks: readonly Task[], task: Task): Task | undefined {
  let ended: Task | undefined
  if (endedByItself(task)) ended = task
  else if (task.restart !== undefined) ended = findNewestTask(tasks.filter((other) => !isDesired(other)))
  if (ended === undefined || ended.specVersion !== task.specVersion) return undefined

  const hasExitedEarly = hasCompleted(ended) && (task.restart?.quickFailures ?? 0) > 0
  return hasFailed(ended) || hasExitedEarly ? ended : undefined
}

/** Whether the task is outdated and must be replaced. A global service's tasks on paused nodes are not updated. */
export function mustBeReplaced(task: Task, { service, nodeOf }: SlotContext): boolean {
  const node = nodeOf(task.nodeId)
  if (getServiceMode(service.spec) === 'global' && node?.spec.Availability === 'pause') return false
  if (task.requested?.restart === true && isLive(task)) return true
  return isTaskDirty(service, task, node)
}

/** Explains why a task is not yet running or accepting connections, such as `web.1: no suitable node (…)`. */
export function explainWaiting(task: Task, { nodeOf }: Pick<SlotFacts, 'nodeOf'>): string {
  const { state, message, err = '' } = task.status
  if (err !== '') return `${getSlotName(task)}: ${err}`
  const node = nodeOf(task.nodeId)
  if (node?.status.state === 'down' || node?.status.state === 'disconnected')
    return `${getSlotName(task)}: node ${getHostname(node)} is ${node.status.state}`
  const onNode = node === undefined ? '' : ` on ${getHostname(node)}`
  const fault = getPortFault(task)
  if (fault !== undefined) return `${getSlotName(task)}${onNode} ${fault.text}`
  if (task.status.portWait !== undefined) return `${getSlotName(task)} accepts no connections${onNode}`
  const stateName = taskStateName(state)
  // The message repeats the state, unless the node reports its progress with the image or the health check.
  const hasProgress = state === TaskState.Preparing || state === TaskState.Starting
  const progress = hasProgress && message && message !== stateName ? ` (${message})` : ''
  return `${getSlotName(task)} is ${stateName}${onNode}${progress}`
}

/** Describes how a task ended, such as `web.1 exited with code 1 on node-2`. */
export function describeEndedTask(ended: Task, { nodeOf }: Pick<SlotFacts, 'nodeOf'>): string {
  const name = ended.slot === 0 ? ended.serviceAnnotations.name : getSlotName(ended)
  return `${name} ${describeTaskEnd(ended, nodeOf(ended.nodeId))}`
}

const jobHint = 'make it a job if it is meant to end'

function failureReason(failed: Task, current: Task, facts: SlotFacts): string {
  const text = describeEndedTask(failed, facts)
  if (!isDesired(current)) return `${text}; its restart policy does not start it again`
  const { quickFailures = 0 } = current.restart ?? {}
  if (quickFailures <= 1) return text
  if (hasCompleted(failed)) return `${text} (${quickFailures} early exits in a row): ${jobHint}`
  return `${text} (${quickFailures} failures in a row)`
}

function exitReason(task: Task, facts: SlotFacts): string {
  return `${describeEndedTask(task, facts)} and is not restarted: start it with 'skep deploy', or ${jobHint}`
}

function getSlotName({ serviceAnnotations, slot, nodeId }: Task): string {
  return `${serviceAnnotations.name}.${slot === 0 ? (nodeId ?? slot) : slot}`
}
