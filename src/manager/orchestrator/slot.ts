import { groupBy } from '../../env/group-by.js'
import { madeAtMs, type Node, type Service, type Task } from '../../model/objects.js'
import { TaskState } from '../../model/task-state.js'
import { canConnect, isDraining, isLostNode } from './node.js'
import { shouldRestart } from './restart-policy.js'
import { isDead, isLive } from './spec.js'
import type { Place } from './task.js'

/** Name of a slot in indexes and dirty sets. */
export function placeKey(serviceId: string, place: Place): string {
  return 'slot' in place ? `${serviceId}/slot/${place.slot}` : `${serviceId}/node/${place.nodeId}`
}

/** Where a task of a replicated or global service belongs. */
export function placeOf(task: Pick<Task, 'slot' | 'nodeId'>): Place {
  return task.slot === 0 && task.nodeId !== undefined ? { nodeId: task.nodeId } : { slot: task.slot }
}

/** Tasks of a replicated service by slot number. */
export function groupBySlot(tasks: readonly Task[]): ReadonlyMap<number, readonly Task[]> {
  return groupBy(tasks, (task) => task.slot)
}

/** Tasks of a global service by node ID. */
export function groupByNode(tasks: readonly Task[]): ReadonlyMap<string, readonly Task[]> {
  return groupBy(tasks, (task) => task.nodeId ?? '')
}

/** The task that was made last. */
export function newestTask(tasks: readonly Task[]): Task | undefined {
  let newest: Task | undefined
  for (const task of tasks) if (newest === undefined || isNewer(task, newest)) newest = task
  return newest
}

function isNewer(a: Task, b: Task): boolean {
  if (madeAtMs(a) !== madeAtMs(b)) return madeAtMs(a) > madeAtMs(b)
  return (a.restart?.attempts ?? 0) > (b.restart?.attempts ?? 0)
}

/**
 * The tasks that make a slot count as filled: those meant to run; without any, the last one where the
 * restart policy leaves it at that ("held"). Empty: the slot is dead and wants a new task.
 */
export function fillingTasks(service: Service, tasks: readonly Task[]): readonly Task[] {
  // By far the most slots have one task: they are worth no new list.
  const live = tasks.every(isLive) ? tasks : tasks.filter(isLive)
  if (live.length > 0) return live
  const last = newestTask(tasks)
  return last !== undefined && isHeld(service, last) ? [last] : []
}

/**
 * Whether nothing follows on a task that is the last of its slot. A task that was stopped by the cluster
 * (drained, its node lost) was not done, whatever the policy says; Docker never replaces it where the
 * condition is `none`.
 */
function isHeld(service: Service, last: Task): boolean {
  if (last.desiredState >= TaskState.Remove) return false
  const rollsBack = service.updateStatus?.state === 'rollback_started'
  if (rollsBack && last.specVersion !== service.specVersion) return false
  return endedByItself(last) && !shouldRestart(last)
}

/** As opposed to: was told to stop, or was lost with its node. */
export function endedByItself(task: Task): boolean {
  const { state } = task.status
  return state === TaskState.Complete || state === TaskState.Failed || state === TaskState.Rejected
}

/** Was told to stop and may still run: who follows in its slot has to wait for it. */
export function isStopping(task: Task, nodeOf: (id: string) => Node | undefined): boolean {
  if (task.desiredState < TaskState.Shutdown || isDead(task)) return false
  if (task.status.state < TaskState.Assigned) return false
  return task.nodeId !== undefined && !isLostNode(nodeOf(task.nodeId))
}

/**
 * True for a running task that must move, or restart on its node. It keeps running until its slot is moved. A task that
 * does not serve yet has no reason to stay.
 */
export function isLeaving(task: Task, nodeOf: (id: string) => Node | undefined): boolean {
  const isMoving = task.moveTo !== undefined && isServing(task)
  return isMoving || isDrained(task, nodeOf) || isReconnecting(task, nodeOf)
}

/** Serves without the networks between the nodes, though its node has them by now. */
export function isReconnecting(task: Task, nodeOf: (id: string) => Node | undefined): boolean {
  return task.status.isolated === true && isServing(task) && canConnect(nodeOf(task.nodeId ?? ''))
}

/** Serves on a node that is being drained. */
export function isDrained(task: Task, nodeOf: (id: string) => Node | undefined): boolean {
  return isServing(task) && task.nodeId !== undefined && isDraining(nodeOf(task.nodeId))
}

function isServing(task: Task): boolean {
  return task.desiredState === TaskState.Running && task.status.state === TaskState.Running
}
