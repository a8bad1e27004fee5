import { groupBy } from '../../env/group-by.js'
import { isLostNode } from '../../model/nodes/node-absence.js'
import type { Release, Service, Task } from '../../model/objects.js'
import { isHeldBack } from '../../model/services/releases.js'
import {
  isDead,
  isDesired,
  isStopping,
  runsAsDesired,
  runsOnlyOnce,
} from '../../model/tasks/task-predicates.js'
import { TaskState } from '../../model/tasks/task-state.js'
import { isRollback, isRollingBack, isUpdating } from '../../model/services/update-state.js'
import { canConnect, isDraining, type NodeOf } from './node.js'
import { isFinal } from './restart-policy.js'
import { checksOverlap, updateRules, type UpdateRules } from './spec.js'
import { isTaskDirty } from './dirty.js'
import type { NewTaskOptions, SlotId } from './task.js'
import { findCurrentTask, releaseOfSlot, wouldRevert } from '../policy/current-task.js'

export interface SlotContext {
  readonly service: Service
  readonly nodeOf: NodeOf
}

/** Whether a task differs from `release`. */
export function isOutdated(task: Task, release: Release, { nodeOf }: Pick<SlotContext, 'nodeOf'>): boolean {
  return isTaskDirty(release, task, nodeOf(task.nodeId))
}

/** Returns the release of a slot's candidate. While the update is held back, a rollout only moves and restarts slots. */
export function getTargetRelease(service: Service, current: Task | undefined): Release {
  return isHeldBack(service) ? releaseOfSlot(service, current) : service
}

/** Returns the release of the task that follows a current task. */
export function nextRelease(service: Service, current: Task): Release {
  // A program that has ended for good, such as an old migration, never heals.
  return hasEndedForGood(service, current) ? service : releaseOfSlot(service, current)
}

/** Describes the task for a slot without `fillingTasks`. */
export function fillSlot(
  tasks: readonly Task[],
  { service, nodeOf }: SlotContext,
): NewTaskOptions & { readonly release: Release } {
  const current = findCurrentTask(tasks)
  const release = current === undefined ? releaseOfSlot(service, current) : nextRelease(service, current)
  // New replicas try the newest release first if they come in the same write, or if no other one has proved good.
  const triesNewest =
    (service.updateStatus === undefined || service.good === undefined) && !isHeldBack(service)
  if (current === undefined && release !== service && triesNewest)
    return { release: service, returnsTo: release.specVersion, desiredState: TaskState.Ready }
  const waits = tasks.some((task) => blocksSuccessor(task, nodeOf))
  return { release, desiredState: waits ? TaskState.Ready : TaskState.Running }
}

/** Whether the current task has ended, and neither its restart policy nor a user asks for another task. */
export function hasEndedForGood(service: Service, current: Task): boolean {
  if ((isDesired(current) && !isDead(current)) || current.requested?.retry === true) return false
  return isFinal(current) && !wouldRevert(service, current)
}

/** Returns the key of a slot in indexes and work queues. */
export function keyOfSlot(serviceId: string, slotId: SlotId): string {
  return 'slot' in slotId ? `${serviceId}/slot/${slotId.slot}` : `${serviceId}/node/${slotId.nodeId}`
}

/** The inverse of `keyOfSlot`. */
export function parseSlotKey(key: string): { readonly serviceId: string; readonly slotId: SlotId } {
  const [serviceId = '', kind, name = ''] = key.split('/')
  return { serviceId, slotId: kind === 'slot' ? { slot: Number(name) } : { nodeId: name } }
}

/** Returns a task's slot: its number for a replicated service, or its node for a global one. */
export function getSlotId(task: Pick<Task, 'slot' | 'nodeId'>): SlotId {
  return task.slot === 0 && task.nodeId !== undefined ? { nodeId: task.nodeId } : { slot: task.slot }
}

export function groupBySlot(tasks: readonly Task[]): ReadonlyMap<number, readonly Task[]> {
  return groupBy(tasks, (task) => task.slot)
}

export function groupByNode(tasks: readonly Task[]): ReadonlyMap<string, readonly Task[]> {
  return groupBy(tasks, (task) => task.nodeId ?? '')
}

/**
 * Returns the tasks that occupy a slot: those meant to run or, if there are none, an ended task that the restart policy
 * does not replace. An empty result means that the slot needs a new task.
 */
export function fillingTasks(service: Service, tasks: readonly Task[]): readonly Task[] {
  // Most slots have only one task, so avoid allocating a new list.
  const desired = tasks.every(isDesired) ? tasks : tasks.filter(isDesired)
  if (desired.length > 0) return desired
  const current = findCurrentTask(tasks)
  return current !== undefined && staysDown(service, current) ? [current] : []
}

/** Whether the restart policy leaves a stopped current task in its slot. A rollback overrides that policy. */
export function staysDown(service: Service, current: Task): boolean {
  const rollsBack = isRollback(service) && isUpdating(service)
  if (rollsBack && current.specVersion !== service.specVersion) return false
  return isFinal(current) && !wouldRevert(service, current)
}

/** Whether the next task in the slot must wait for this one: it is stopping, and its node can still report its end. */
export function blocksSuccessor(task: Task, nodeOf: NodeOf): boolean {
  return isStopping(task) && task.nodeId !== undefined && !isLostNode(nodeOf(task.nodeId))
}

/**
 * Whether a running task is due to be replaced, on another node or on the same one. It keeps running until the rollout
 * reaches its slot. False for a task that is not running yet, which can be stopped without downtime.
 */
export function isLeaving(task: Task, nodeOf: NodeOf): boolean {
  const isMoving = task.requested?.moveTo !== undefined && runsAsDesired(task)
  return isMoving || isDrained(task, nodeOf) || isRestarting(task, nodeOf)
}

/** Whether a running task is due to be replaced, although its spec and its node are right. */
export function isRestarting(task: Task, nodeOf: NodeOf): boolean {
  return (task.requested?.restart === true && runsAsDesired(task)) || isReconnecting(task, nodeOf)
}

/**
 * Returns the node to which the rebalancer moves the task. An update or a drain of its node overrides that move.
 */
export function getMoveTarget(task: Task, { service, nodeOf }: SlotContext): string | undefined {
  if (task.requested?.moveTo === undefined || isDrained(task, nodeOf)) return undefined
  return isTaskDirty(service, task, nodeOf(task.nodeId)) ? undefined : task.requested.moveTo.nodeId
}

/**
 * Returns the order in which a task is replaced, or undefined until the overlap check of its successor is done.
 * Rebalancing is optional, so it never stops a task first.
 */
export function chooseUpdateOrder(
  task: Task,
  context: SlotContext,
  successor?: Task,
): UpdateRules['order'] | undefined {
  // The old task has a port, resources or data that the new one needs.
  if (successor?.assignment?.insteadOf !== undefined) return 'stop-first'
  if (getMoveTarget(task, context) !== undefined) return 'start-first'
  const { service } = context
  const rollsBack = successor?.rollout?.isRollback ?? isRollingBack(service)
  if (!checksOverlap(service)) return updateRules(service, rollsBack).order
  if (successor?.rollout?.overlap === undefined) return undefined
  return successor.rollout.overlap.obstacle === undefined ? 'start-first' : 'stop-first'
}

/**
 * Whether the task must be restarted to join its overlay networks. This happens if it started while its node could not
 * set up overlay networks, and the node now can.
 */
export function isReconnecting(task: Task, nodeOf: NodeOf): boolean {
  return task.status.isolated === true && isMovable(task) && canConnect(nodeOf(task.nodeId))
}

/** Whether the task is running on a node that is being drained, and gets a successor elsewhere. */
export function isDrained(task: Task, nodeOf: NodeOf): boolean {
  return isMovable(task) && task.nodeId !== undefined && isDraining(nodeOf(task.nodeId))
}

function isMovable(task: Task): boolean {
  return runsAsDesired(task) && !runsOnlyOnce(task)
}
