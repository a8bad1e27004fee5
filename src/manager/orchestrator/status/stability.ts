import type { Stage } from '../../../model/deployment.js'
import { monitorPeriodMs } from '../../../model/monitor-period.js'
import { createdClusterMs, type Service, type Task } from '../../../model/objects.js'
import { runsNoTasks } from '../../../model/releases.js'
import {
  endedByItself,
  hasDialledPorts,
  hasFailed,
  hasPlacementError,
  isDesired,
  isOpeningPorts,
  isRunning,
  mustListen,
  newestTask,
  servesAsDesired,
} from '../../../model/task-predicates.js'
import { TaskState } from '../../../model/task-state.js'
import { awaitsVerdict, isMidUpdate, isRollback, isUpdating } from '../../../model/update-state.js'
import type { View } from '../../../store/schema.js'
import { mustComplete } from '../../policy/completion.js'
import { followsRound, isUnstable } from '../restart-policy.js'
import { statusTimeMs, updateRules } from '../spec.js'
import { serviceState, slotsOf, type ServiceState } from './service-state.js'
import {
  slotFacts,
  isSeenRunning,
  lifetimeMs,
  mustBeReplaced,
  slotState,
  type SlotFacts,
} from './slot-state.js'

/** Stability levels, ordered from best to worst. */
export const stabilityNames = ['stable', 'monitoring', 'starting', 'restarting', 'given-up'] as const

/**
 * Whether a service's replicas stay up with the current spec. The service gets the level of its worst replica:
 * - `stable`: the replica has completed, or has run for the update's monitor period. After a quick failure, that period
 * is extended by how long the failed task lasted.
 * - `monitoring`: it is running, but not yet for that long, its node has no session, or its ports are still awaited.
 * - `starting`: it is not running with the current spec yet.
 * - `restarting`: its task has ended, and the next one has not started.
 * - `given-up`: its task has ended before its work was done, and nothing starts it again with the current spec.
 */
export type Stability = (typeof stabilityNames)[number]

/**
 * Returns a service's stability level, which is that of its least stable replica.
 * @param nowMs the current time on the `ClusterClock`.
 */
export function stabilityOf(view: View, service: Service, state: ServiceState, nowMs: number): Stability {
  if (runsNoTasks(service)) return 'stable'
  const facts = slotFacts(view, service, nowMs)
  const slots = slotsOf(view, service).flatMap((tasks) => slotStability(tasks, facts) ?? [])
  const found = new Set(slots)
  if (slots.length < state.desired || state.state === 'pending') found.add('starting')
  return stabilityNames.findLast((name) => found.has(name)) ?? 'stable'
}

export function slotStability(tasks: readonly Task[], facts: SlotFacts): Stability | undefined {
  const slot = slotState(tasks, facts)
  if (slot === undefined) return undefined
  // Use the newest task, because a start-first update runs the old and the new task at the same time.
  const task = newestTask(tasks.filter(isDesired))
  if (slot.isOutdated && task?.specVersion !== facts.service.specVersion)
    return isLeftBehind(facts.service, tasks) ? 'given-up' : 'starting'
  if (slot.state === 'done' || slot.state === 'resting') return 'stable'
  if (task === undefined) return slot.state === 'waiting' ? 'starting' : 'given-up'
  if (isSeenRunning(task, facts.nodeOf)) {
    // If the node is not connected, the task may have ended unnoticed, so it cannot count as stable.
    if (facts.nodeOf(task.nodeId)?.status.state !== 'ready') return 'monitoring'
    // Its node has not yet said whether connections reach it.
    if (isOpeningPorts(task) && hasDialledPorts(task)) return 'monitoring'
    if (followsRound(tasks, task)) return 'stable'
    const neededMs = monitorPeriodMs(facts.service.spec.UpdateConfig) + failedRunMs(tasks, task, facts.nowMs)
    return facts.nowMs - watchedSinceMs(facts.service, task) >= neededMs ? 'stable' : 'monitoring'
  }
  const isRestart =
    !followsRound(tasks, task) && (task.restart?.attempts ?? 0) > 0 && !hasPlacementError(task)
  const isDue = task.status.state < TaskState.Starting && followsOwnEnd(tasks, task)
  // A task that is rejected at once stays in its slot for the whole restart delay.
  return isRestart && (isDue || hasFailed(task)) ? 'restarting' : 'starting'
}

/**
 * Whether an update has tolerated the failure of a slot's new task, and has completed while the slot is back at its old
 * release. Nothing tries that slot again (`deployments/verdict.test.ts`).
 */
export function isLeftBehind(service: Service, tasks: readonly Task[]): boolean {
  if (service.updateStatus === undefined || isMidUpdate(service) || isRollback(service)) return false
  const isNew = ({ specVersion }: Task) => specVersion === service.specVersion
  const desired = tasks.filter(isDesired)
  return desired.length > 0 && !desired.some(isNew) && tasks.filter(isNew).some(endedByItself)
}

/**
 * Whether all replicas have reached a stage with the current spec. Their update may still be watching them.
 * @param nowMs cluster time.
 */
export function hasReached(
  view: View,
  service: Service,
  stage: Exclude<Stage, 'watched'>,
  nowMs: number,
): boolean {
  if (service.isComplete) return true
  const facts = slotFacts(view, service, nowMs)
  const slots = slotsOf(view, service).flatMap((tasks) => {
    const [slot, task] = [slotState(tasks, facts), newestTask(tasks.filter(isDesired))]
    if (slot === undefined) return []
    if (stage === 'started' && task && !mustBeReplaced(task, facts) && hasStarted(task, facts)) return true
    if (slot.isOutdated) return false
    if (slot.state === 'done' || slot.state === 'resting') return true
    return (
      slot.state === 'running' &&
      !mustComplete(view, service) &&
      task !== undefined &&
      isReachable(task, facts)
    )
  })
  const { desired } = serviceState(view, service, nowMs)
  return slots.length >= Math.max(1, desired) && slots.every(Boolean) && !awaitsVerdict(service)
}

/** Whether the task's container runs, even if it has yet to pass its health check. */
export function hasStarted(task: Task, { nodeOf }: Pick<SlotFacts, 'nodeOf'>): boolean {
  const { state, container } = task.status
  return isSeenRunning(task, nodeOf) || (state === TaskState.Starting && container?.startedAtMs !== undefined)
}

/** Whether a task runs, and accepts connections if anybody expects it to. */
function isReachable(task: Task, { nodeOf }: SlotFacts): boolean {
  const isServer = hasDialledPorts(task) || mustListen(task)
  return (
    isRunning(task) &&
    // A container that has exited at once is first reported as running, but without a process.
    task.status.container?.pid !== 0 &&
    nodeOf(task.nodeId)?.status.state === 'ready' &&
    !(isServer && task.status.portWait !== undefined)
  )
}

/**
 * Whether the task replaces one of its own release that has ended by itself, or one that is no longer in the history.
 * A moved task and the first task of a rollback have `restart.attempts` too.
 */
function followsOwnEnd(tasks: readonly Task[], task: Task): boolean {
  const last = newestTask(tasks.filter((other) => other !== task))
  return last === undefined || (endedByItself(last) && last.specVersion === task.specVersion)
}

/** If `task` replaced a task that failed soon after starting, returns how long the failed task lasted. Otherwise 0. */
function failedRunMs(tasks: readonly Task[], task: Task, nowMs: number): number {
  const last = newestTask(tasks.filter((other) => !isDesired(other)))
  if (last === undefined || !endedByItself(last) || !isUnstable(task, nowMs)) return 0
  return lifetimeMs(last)
}

/**
 * Returns how much longer an update watches a task whose health check has passed early. Docker would still call it
 * starting, and so notice its crash. Compose watches nothing, so its services wait only for an automatic rollback.
 */
export function extraWatchMs(service: Service, { status }: Task): number {
  const isWanted = service.compose === undefined || updateRules(service).failureAction === 'rollback'
  return isWanted && isUpdating(service) && !isRollback(service) ? (status.container?.passedEarlyMs ?? 0) : 0
}

/**
 * Returns when the monitor period of a running task begins, in cluster time. Under `skep deploy`, that is the start of
 * its container. Docker waits for the health check first.
 */
export function watchedSinceMs(service: Service, task: Task): number {
  const { timestampMs, container: { startedAtMs = timestampMs } = {} } = task.status
  const countsStart = service.compose !== undefined && extraWatchMs(service, task) === 0
  // The node's clock may have jumped between its two readings.
  const startMs = Math.min(timestampMs - startedAtMs, statusTimeMs(task) - createdClusterMs(task))
  return statusTimeMs(task) - (countsStart ? Math.max(0, startMs) : 0)
}

/**
 * Whether an update has yet to accept its first new task: that is a canary, or has passed only an early health check.
 * @param nowMs cluster time.
 */
export function isOnTrial(view: View, service: Service, nowMs: number): boolean {
  if (awaitsVerdict(service)) return true
  const isWatched = (task: Task) => Math.max(0, nowMs - statusTimeMs(task)) < extraWatchMs(service, task)
  const tasks = view.tasks
    .by('service', service.id)
    .filter((task) => task.specVersion === service.specVersion && servesAsDesired(task))
  return tasks.length > 0 && tasks.every(isWatched)
}
