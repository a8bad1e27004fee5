import { madeAtMs, type Task } from '../../../model/objects.js'
import {
  endedByItself,
  hasPlacementError,
  isDead,
  isLive,
  isRunning,
  isServing,
} from '../../../model/task-predicates.js'
import { TaskState } from '../../../model/task-state.js'
import { followsRound, movedRestart } from '../restart-policy.js'
import {
  fillingTasks,
  isDrained,
  isLeaving,
  isReconnecting,
  blocksSuccessor,
  moveTargetOf,
  orderOf,
  type SlotContext,
} from '../slot.js'
import { statusTimeMs, updateRules } from '../spec.js'
import type { NewTaskOptions, Place } from '../task.js'
import { isTaskDirty } from '../dirty.js'
import { isSite } from '../../../model/sites.js'
import { isPaused, isUpdating } from '../../../model/update-state.js'

/** A slot and all its tasks. */
export interface RolloutSlot {
  readonly place: Place
  readonly tasks: readonly Task[]
}

interface TimedContext extends SlotContext {
  readonly nowMs: number
}

/** The next steps that bring one slot up to date, or move it off a draining node. */
export interface SlotUpdate {
  readonly place: Place
  readonly shutdownTaskIds: readonly string[]
  readonly create?: NewTaskOptions
}

export type SlotProgress =
  | { readonly kind: 'dirty' | 'busy' | 'done' }
  /** The slot is updated, but still counts as in progress until the update delay ends. */
  | { readonly kind: 'settling'; readonly untilMs: number }

function isDirty(task: Task, { service, nodeOf }: SlotContext): boolean {
  return isTaskDirty(service, task, nodeOf(task.nodeId))
}

/**
 * Whether the task must be replaced, either to move to another node or to join its overlay networks. Only the second
 * reason applies to tasks of global services, because a drain simply stops those.
 */
function leaves(place: Place, task: Task, { nodeOf }: SlotContext): boolean {
  return 'slot' in place ? isLeaving(task, nodeOf) : isReconnecting(task, nodeOf)
}

/** Whether this is a global service's slot on a paused node. Rollouts skip such slots. */
export function isPausedNode(place: Place, { nodeOf }: Pick<SlotContext, 'nodeOf'>): boolean {
  return 'nodeId' in place && nodeOf(place.nodeId)?.spec.Availability === 'pause'
}

/** Returns the slot's tasks that run on a draining node and wait for a replacement elsewhere. */
export function leavingTasks({ place, tasks }: RolloutSlot, { nodeOf }: SlotContext): readonly Task[] {
  return 'slot' in place ? tasks.filter((task) => isDrained(task, nodeOf)) : []
}

/**
 * Returns the work that a slot needs, if any:
 * - `update`: it has an outdated task, or several tasks that are meant to run.
 * - `move`: its task is up to date, but must leave its node or restart to join its overlay networks.
 *
 * While the service's update is paused or waiting for other services, this returns undefined unless the task must move
 * or restart.
 */
export function needOf(slot: RolloutSlot, context: SlotContext): 'update' | 'move' | undefined {
  const { service } = context
  const filling = fillingTasks(service, slot.tasks)
  const mustLeave = filling.some((task) => leaves(slot.place, task, context))
  if ((isPaused(service) || service.waitsFor !== undefined) && !mustLeave) return undefined
  if (filling.some((task) => isDirty(task, context))) return 'update'
  if (mustLeave) return 'move'
  return filling.length > 1 ? 'update' : undefined
}

/** Whether the slot is partway through an update or a move, perhaps one that an earlier leader began. */
export function wasBegun(slot: RolloutSlot, context: TimedContext, failedAtMs: number | undefined): boolean {
  const { service, nowMs, nodeOf } = context
  const isNew = (task: Task) => task.specVersion === service.specVersion
  const isUpdated = slot.tasks.some(isNew) && !slot.tasks.every(isNew)
  const isMoved = slot.tasks.some(
    (task) =>
      task.status.isolated === true ||
      isLeaving(task, nodeOf) ||
      (task.nodeId !== undefined && isStoppedByDrain(task, nodeOf)),
  )
  if (!isUpdated && !isMoved) return false
  const progress = progressOf(slot, context, failedAtMs)
  return progress.kind === 'busy' || (progress.kind === 'settling' && progress.untilMs > nowMs)
}

/**
 * If a task in this slot failed during the current update and was restarted, returns when the first replacement task
 * was created. Returns undefined if there is no replacement, or if none is still meant to run.
 */
export function firstFailureMs({ tasks }: RolloutSlot, { service }: SlotContext): number | undefined {
  const successors = tasks.filter(
    ({ specVersion, restart }) => specVersion === service.specVersion && restart?.failedUpdate === true,
  )
  return successors.some(isLive) ? Math.min(...successors.map(madeAtMs)) : undefined
}

/** Returns what a successor owes to the clients of a task that accepts connections, or was meant to. */
function listeningOf(task: Task): Task['mustListen'] {
  const { portless, mainPort: port } = task.status
  if (!isServing(task)) return task.mustListen
  if (portless === true) return undefined
  return port === undefined ? {} : { port }
}

/** Whether the task is stopping or has stopped, and its node's availability is still `drain`. */
function isStoppedByDrain(task: Task, nodeOf: SlotContext['nodeOf']): boolean {
  const stopped = blocksSuccessor(task, nodeOf) || task.status.state === TaskState.Shutdown
  return stopped && nodeOf(task.nodeId)?.spec.Availability === 'drain'
}

/** Returns the progress of a slot's update or move. */
export function progressOf(
  { place, tasks }: RolloutSlot,
  context: TimedContext,
  failedAtMs: number | undefined,
): SlotProgress {
  const { service } = context
  // The update delay does not apply to node drains, because an operator is waiting for the drain to finish.
  const delayMs = isUpdating(service) ? updateRules(service).delayMs : 0
  const filling = fillingTasks(service, tasks)
  const updated = filling.find((task) => !isDirty(task, context) && !leaves(place, task, context))
  if (failedAtMs !== undefined) return { kind: 'settling', untilMs: failedAtMs + delayMs }
  if (filling.length === 0) return { kind: 'done' }
  if (updated === undefined) return { kind: 'dirty' }
  // A worker has proved itself with a round, which may be too short to be seen running.
  if (followsRound(tasks, updated)) return { kind: 'done' }
  if (!isLive(updated)) return { kind: 'done' }
  if (!isServing(updated)) return { kind: 'busy' }
  return { kind: 'settling', untilMs: statusTimeMs(updated) + delayMs }
}

/**
 * Decides which tasks to stop and create in order to start updating a slot, or moving it to another node. A running
 * task stays until `planSlot` sees that its successor is prepared or runs.
 */
export function planSlotUpdate({ place, tasks }: RolloutSlot, context: SlotContext): SlotUpdate {
  const { service, nodeOf } = context
  const live = tasks.filter(isLive)
  const isGood = (task: Task) => !isDirty(task, context)
  const allBut = (...kept: readonly Task[]) => live.filter((task) => !kept.includes(task)).map(({ id }) => id)
  const serving = live.filter(isServing)
  // The slot's other tasks, such as one that is still starting from an earlier update, can stop now.
  const working = serving.length > 0 ? serving : live.filter(isRunning)
  const updated = [...working, ...live].find(
    (task) => !isDead(task) && isGood(task) && !leaves(place, task, context),
  )
  if (updated !== undefined)
    return { place, shutdownTaskIds: isServing(updated) ? allBut(updated) : allBut(updated, ...working) }
  const moved = live.find((task) => isGood(task) && leaves(place, task, context))
  const nodeId = moved && moveTargetOf(moved, context)
  // An update normally waits for the new task to listen on a port. Skip that wait if the old tasks never listened,
  // unless the service has ports or routes. It is then a server, and its node may just be late to notice that it listens.
  const isServer = (service.spec.EndpointSpec?.Ports ?? []).length > 0 || isSite(service.spec.Labels)
  const [mustListen] = live.flatMap((task) => listeningOf(task) ?? [])
  const isPortless = !isServer && live.length > 0 && live.every(({ status }) => status.portless === true)
  const past: Omit<NewTaskOptions, 'desiredState'> = {
    ...(mustListen ? { mustListen } : isPortless && { replacesPortless: true }),
    ...(moved !== undefined && movedRestart(service, moved)),
    ...(nodeId !== undefined && { nodeId }),
  }
  const waits =
    working.length > 0
      ? working.some((task) => orderOf(task, context) !== 'start-first')
      : live.length > 0 || tasks.some((task) => blocksSuccessor(task, nodeOf))
  return {
    place,
    shutdownTaskIds: allBut(...working),
    create: { ...past, desiredState: waits ? TaskState.Ready : TaskState.Running },
  }
}

/**
 * Whether a slot's new task has found no node, or has ended before it served.
 * @param begunAtMs when the rollout took the slot up, in cluster time. Older tasks are history.
 */
export function hasNoSuccessor(tasks: readonly Task[], begunAtMs: number): boolean {
  const attempts = tasks.filter((task) => madeAtMs(task) >= begunAtMs)
  return (
    !attempts.some(isServing) &&
    attempts.some((task) => endedByItself(task) || (isLive(task) && hasPlacementError(task)))
  )
}

/** Like `planSlotUpdate`, but stops the slot's task on a drained node without waiting for its successor. */
export function planEviction(slot: RolloutSlot, context: SlotContext): SlotUpdate {
  const { place, shutdownTaskIds, create } = planSlotUpdate(slot, context)
  const evicted = leavingTasks(slot, context).map(({ id }) => id)
  // `planSlot` must count and replace an attempt that has just failed.
  if (slot.tasks.some((task) => isLive(task) && isDead(task))) return { place, shutdownTaskIds: evicted }
  return {
    place,
    shutdownTaskIds: [...shutdownTaskIds, ...evicted],
    ...(create && { create: { ...create, desiredState: TaskState.Ready } }),
  }
}
