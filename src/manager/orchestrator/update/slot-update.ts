import { createdClusterMs, type Predecessor, type Task } from '../../../model/objects.js'
import { isHeldBack, isUnproven } from '../../../model/services/releases.js'
import {
  endedByItself,
  hasDialledPorts,
  hasHealthCheck,
  hasPlacementError,
  isLive,
  isMonitored,
  isPortless,
  isServing,
  isUndecided,
  mustListen,
  runsAsDesired,
} from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import { isRollback, isRollingBack } from '../../../model/services/update-state.js'
import { isInvalidNode, meetsConstraints } from '../node.js'
import { followsCompletedRun, movedRestart } from '../restart-policy.js'
import {
  blocksSuccessor,
  fillingTasks,
  isDrained,
  isLeaving,
  isOutdated,
  isRestarting,
  getMoveTarget,
  chooseUpdateOrder,
  getTargetRelease,
  type SlotContext,
} from '../slot.js'
import { statusTimeMs, updateRules } from '../spec.js'
import type { NewTaskOptions, SlotId } from '../task.js'
import { isSite } from '../../../model/services/sites.js'
import { isBetweenRuns, isUnplaceable } from './budget.js'
import { findCandidate, findCurrentTask } from '../../policy/current-task.js'

/** A slot and all its tasks. */
export interface RolloutSlot {
  readonly slotId: SlotId
  readonly tasks: readonly Task[]
}

/** The next steps that bring one slot up to date, or move it off a draining node. */
export interface SlotUpdate {
  readonly slotId: SlotId
  readonly shutdownTaskIds: readonly string[]
  readonly create?: NewTaskOptions
}

export type SlotProgress =
  | { readonly kind: 'dirty' | 'busy' | 'done' | 'gone' }
  /** The slot's task keeps failing. The rollout does not wait for it, and it does not show that the release works. */
  | { readonly kind: 'broken' }
  /** The slot waits for a node or for its data, and has no old task left to replace. */
  | { readonly kind: 'unplaceable' }
  /** The slot is updated, but still counts as in progress until the update delay ends. */
  | { readonly kind: 'settling'; readonly untilMs: number }

/**
 * Whether the task must be replaced, either to move to another node or to restart. Only the second
 * reason applies to tasks of global services, because a drain simply stops those.
 */
function leaves(slotId: SlotId, task: Task, { nodeOf }: SlotContext): boolean {
  return 'slot' in slotId ? isLeaving(task, nodeOf) : isRestarting(task, nodeOf)
}

/** Whether this is a global service's slot on a paused node. Rollouts skip such slots. */
export function isPausedNode(slotId: SlotId, { nodeOf }: Pick<SlotContext, 'nodeOf'>): boolean {
  return 'nodeId' in slotId && nodeOf(slotId.nodeId)?.spec.Availability === 'pause'
}

/** Returns the slot's tasks that run on a draining node and wait for a replacement elsewhere. */
export function leavingTasks({ slotId, tasks }: RolloutSlot, { nodeOf }: SlotContext): readonly Task[] {
  return 'slot' in slotId ? tasks.filter((task) => isDrained(task, nodeOf)) : []
}

/**
 * Returns the work that a slot needs, if any:
 * - `update`: it has an outdated task.
 * - `move`: its task must leave its node, or restart.
 */
export function findNeededWork(slot: RolloutSlot, context: SlotContext): 'update' | 'move' | undefined {
  const { service } = context
  const filling = fillingTasks(service, slot.tasks)
  const mustLeave = filling.some((task) => leaves(slot.slotId, task, context))
  if (!isHeldBack(service) && filling.some((task) => isOutdated(task, service, context))) return 'update'
  return mustLeave ? 'move' : undefined
}

/**
 * If a task in this slot failed during the current update and was restarted, returns when the first replacement task
 * was created. Returns undefined if there is no replacement, or if none is still meant to run.
 */
export function firstFailureMs({ tasks }: RolloutSlot, { service }: SlotContext): number | undefined {
  const successors = tasks.filter(
    ({ specVersion, restart }) => specVersion === service.specVersion && restart?.failedUpdate === true,
  )
  return successors.some(isLive) ? Math.min(...successors.map(createdClusterMs)) : undefined
}

/** Describes a task to its successor, if it accepts connections or was meant to. */
function describePredecessor(task: Task): Predecessor | undefined {
  if (!isServing(task)) return mustListen(task) ? task.rollout?.predecessor : undefined
  // The node does not look for the ports of such a task.
  const isUnchecked = isMonitored(task) && hasHealthCheck(task) && !hasDialledPorts(task)
  if (isPortless(task) || isUnchecked) return undefined
  const { mainPort: port } = task.status
  return { kind: 'listening', ...(port !== undefined && { port }) }
}

interface ThrottleOptions {
  /** Whether the next slot waits for the update delay. */
  readonly isPaced: boolean
  /** False for a drain, which does not wait for a slot that may never serve. */
  readonly mustServe: boolean
}

/** Returns the progress of a slot's update or move. */
export function getSlotProgress(
  { slotId, tasks }: RolloutSlot,
  context: SlotContext,
  failedAtMs: number | undefined,
  { isPaced, mustServe }: ThrottleOptions,
): SlotProgress {
  const { service } = context
  // The update delay does not apply to node drains, because an operator is waiting for the drain to finish.
  const { delayMs = 0, monitorMs = 0 } = isPaced ? updateRules(service) : {}
  if ('nodeId' in slotId) {
    const node = context.nodeOf(slotId.nodeId)
    if (node === undefined || !meetsConstraints(service, node)) return { kind: 'gone' }
    if (isInvalidNode(node)) return { kind: 'unplaceable' }
  }
  const filling = fillingTasks(service, tasks)
  const release = getTargetRelease(service, findCurrentTask(tasks))
  const updated = filling.find(
    (task) => !isOutdated(task, release, context) && !leaves(slotId, task, context),
  )
  if (failedAtMs !== undefined) return { kind: 'settling', untilMs: failedAtMs + delayMs }
  if (filling.length === 0) return { kind: 'gone' }
  if (updated === undefined) return { kind: 'dirty' }
  // A completed run counts as success, because it may be too short to be seen as RUNNING.
  if (followsCompletedRun(tasks, updated)) return { kind: 'done' }
  if (!isLive(updated)) return { kind: updated.requested?.retry ? 'busy' : 'done' }
  const hasFailed = (updated.restart?.quickFailures ?? 0) > 0
  // A crash-looping task serves briefly. Monitor it for longer, or each restart would let the update stop a good task.
  const followsCrash = tasks.some(
    (task) => task.status.state === TaskState.Failed && isUnproven(service, task),
  )
  const proofMs = hasFailed || followsCrash ? monitorMs : 0
  const mustProve = hasFailed && isPaced && !isRollback(service) && isUndecided(updated)
  if (mustProve && isServing(updated)) return { kind: 'busy' }
  if (isServing(updated))
    return {
      kind: 'settling',
      untilMs: statusTimeMs(updated) + Math.max(delayMs, proofMs),
    }
  if (isUnplaceable(tasks) && !tasks.some((task) => blocksSuccessor(task, context.nodeOf)))
    return { kind: 'unplaceable' }
  if (filling.length > 1) return { kind: 'busy' }
  if (isBetweenRuns(tasks)) return { kind: 'done' }
  return { kind: hasFailed && !mustServe ? 'broken' : 'busy' }
}

/** Gives a slot its candidate, in order to update, move or restart it. `planSlot` does the rest. */
export function planSlotUpdate({ slotId, tasks }: RolloutSlot, context: SlotContext): SlotUpdate {
  const current = findCurrentTask(tasks)
  const release = getTargetRelease(context.service, current)
  const live = tasks.filter(isLive)
  const isUpToDate = (task: Task) => !isOutdated(task, release, context)
  if (current === undefined || live.some((task) => isUpToDate(task) && !leaves(slotId, task, context)))
    return { slotId, shutdownTaskIds: [] }
  // An update normally waits for the new task to listen on a port. Skip that wait if the old tasks never listened,
  // unless the service has ports or routes. It is then a server, and its node may just be late to notice that it listens.
  const isServer = (release.spec.EndpointSpec?.Ports ?? []).length > 0 || isSite(release.spec.Labels)
  const [predecessor] = live.flatMap((task) => describePredecessor(task) ?? [])
  const neverListened = !isServer && live.length > 0 && live.every(isPortless)
  const nodeId = getMoveTarget(current, context)
  const startsFirst = runsAsDesired(current) && chooseUpdateOrder(current, context) === 'start-first'
  const former = findCandidate(live)
  return {
    slotId,
    shutdownTaskIds: former === undefined ? [] : [former.id],
    create: {
      release,
      role: 'candidate',
      ...(isRollingBack(context.service) && { isRollback: true }),
      desiredState: startsFirst ? TaskState.Running : TaskState.Ready,
      ...(predecessor ? { predecessor } : neverListened && { predecessor: { kind: 'portless' } }),
      // A user's restart forgets earlier failures.
      ...(isUpToDate(current) && !current.requested?.restart && movedRestart(release, current)),
      ...(nodeId !== undefined && { nodeId }),
    },
  }
}

/**
 * Whether a slot's new task has found no node, or has ended before it served.
 * @param begunAtMs when the rollout took the slot up, in cluster time. Older tasks are history.
 */
export function hasNoSuccessor(tasks: readonly Task[], begunAtMs: number): boolean {
  const attempts = tasks.filter((task) => createdClusterMs(task) >= begunAtMs)
  return (
    !attempts.some(isServing) &&
    attempts.some((task) => endedByItself(task) || (isLive(task) && hasPlacementError(task)))
  )
}
