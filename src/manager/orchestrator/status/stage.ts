// Counts the verdicts of a service's tasks.
import { replicaStages, type ReplicaStage, type Stage } from '../../../model/stacks/deployment.js'
import { monitorPeriodMs } from '../../../model/services/monitor-period.js'
import type { Service, Task } from '../../../model/objects.js'
import { runsNoTasks } from '../../../model/services/releases.js'
import {
  endedByItself,
  hasDialledPorts,
  isDesired,
  isMonitored,
  isRunning,
  isServing,
  mustListen,
  newestTask,
  servesAsDesired,
} from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import { awaitsVerdict, isMidUpdate, isRollback, isUpdating } from '../../../model/services/update-state.js'
import type { View } from '../../../store/schema.js'
import { mustComplete } from '../../policy/completion.js'
import { countFailures, followsCompletedRun, maxFailures } from '../restart-policy.js'
import { statusTimeMs } from '../spec.js'
import { serviceState, listSlots } from './service-state.js'
import { slotFacts, isSeenRunning, mustBeReplaced, slotState, type SlotFacts } from './slot-state.js'

/**
 * Returns how far the worst replica of a service has come. A stopped service has nothing left to do.
 * @param nowMs cluster time.
 */
export function findStage(view: View, service: Service, nowMs: number): ReplicaStage {
  if (runsNoTasks(service)) return 'watched'
  const facts = slotFacts(view, service, nowMs)
  const slots = listSlots(view, service).flatMap((tasks) => findSlotStage(view, tasks, facts) ?? [])
  const found = new Set(slots)
  const { state, desired } = serviceState(view, service, nowMs)
  if (slots.length < desired || (slots.length === 0 && state === 'pending')) found.add('pending')
  return replicaStages.find((stage) => found.has(stage)) ?? 'watched'
}

/**
 * Whether a service has replicas, and all have reached a stage with the current spec.
 * @param nowMs cluster time.
 */
export function hasReached(view: View, service: Service, stage: Stage, nowMs: number): boolean {
  if (service.isComplete) return true
  if (awaitsVerdict(service) || serviceState(view, service, nowMs).desired === 0) return false
  return replicaStages.indexOf(findStage(view, service, nowMs)) >= replicaStages.indexOf(stage)
}

function findSlotStage(view: View, tasks: readonly Task[], facts: SlotFacts): ReplicaStage | undefined {
  const { service, nowMs } = facts
  const slot = slotState(tasks, facts)
  if (slot === undefined) return undefined
  // Use the newest task, because a start-first update runs the old and the new task at the same time.
  const task = newestTask(tasks.filter(isDesired))
  if (slot.isOutdated && task?.specVersion !== service.specVersion)
    return isLeftBehind(service, tasks) ? 'failed' : 'pending'
  if (slot.state === 'done' || slot.state === 'resting') return 'watched'
  if (task === undefined) return slot.state === 'waiting' ? 'pending' : 'failed'
  if (task.requested?.retry || mustBeReplaced(task, facts)) return 'pending'
  const isProven =
    isReachable(task, facts) && (isHealthy(service, task, nowMs) || followsCompletedRun(tasks, task))
  if (!isProven && countFailures(task) >= maxFailures) return 'failed'
  if (!hasStarted(task, facts)) return 'pending'
  if (slot.isOutdated || mustComplete(view, service) || !isReachable(task, facts)) return 'started'
  if (isProven) return 'watched'
  return slot.state === 'running' ? 'serving' : 'started'
}

/**
 * Whether a running task is healthy. Docker takes silence for success, so its tasks need no stored verdict for that.
 * @param nowMs cluster time.
 */
export function isHealthy(service: Service, task: Task, nowMs: number): boolean {
  if (isMonitored(task)) return task.verdict === 'healthy'
  return nowMs - statusTimeMs(task) >= monitorPeriodMs(service.spec.UpdateConfig)
}

/**
 * Returns how much longer an update watches a task whose health check has passed early. Docker would still call it
 * starting, and so notice its crash.
 */
export function extraWatchMs(service: Service, task: Task): number {
  if (isMonitored(task) || !isUpdating(service) || isRollback(service)) return 0
  return task.status.container?.passedEarlyMs ?? 0
}

/** Whether a slot has used up its tries, or gets no further task. */
export function hasSlotFailed(tasks: readonly Task[], facts: SlotFacts): boolean {
  const { state } = slotState(tasks, facts) ?? {}
  const task = newestTask(tasks.filter(isDesired))
  return (
    (state === 'failing' || state === 'exited') && (task === undefined || countFailures(task) >= maxFailures)
  )
}

/**
 * Whether a replica is down, and its restart policy does not start it again.
 * @param nowMs cluster time.
 */
export function hasGivenUp(view: View, service: Service, nowMs: number): boolean {
  const facts = slotFacts(view, service, nowMs)
  return listSlots(view, service).some((tasks) => !tasks.some(isDesired) && hasSlotFailed(tasks, facts))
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

/** Whether the task's container runs, even if it has yet to pass its health check. */
export function hasStarted(task: Task, { nodeOf }: Pick<SlotFacts, 'nodeOf'>): boolean {
  const { state, container } = task.status
  return isSeenRunning(task, nodeOf) || (state === TaskState.Starting && container?.startedAtMs !== undefined)
}

/** Whether a task runs, and accepts connections if anybody expects it to. */
function isReachable(task: Task, { nodeOf }: SlotFacts): boolean {
  // A container that has exited at once is first reported as running, but without a process.
  if (!isRunning(task) || task.status.container?.pid === 0) return false
  // If the node is not connected, the task may have ended unnoticed.
  if (nodeOf(task.nodeId)?.status.state !== 'ready') return false
  return isServing(task) || !(hasDialledPorts(task) || mustListen(task))
}

/**
 * Whether an update has yet to accept its first new task: that is a canary, or has passed only an early health check.
 * @param nowMs cluster time.
 */
export function awaitsFirstTask(view: View, service: Service, nowMs: number): boolean {
  if (awaitsVerdict(service)) return true
  const isWatched = (task: Task) => Math.max(0, nowMs - statusTimeMs(task)) < extraWatchMs(service, task)
  const tasks = view.tasks
    .by('service', service.id)
    .filter((task) => task.specVersion === service.specVersion && servesAsDesired(task))
  return tasks.length > 0 && tasks.every(isWatched)
}
