// The per-slot half of a rollout (`rollout.ts`): whether a slot (replica) needs a new task, how far its replacement has
// come, and which task to create. The new task is a "candidate" until `planSlot` lets it take over from the slot's
// current task.
import { fieldGroup } from '../../../model/field-group.js'
import { createdClusterMs, type Predecessor, type Release, type Task } from '../../../model/objects.js'
import { isHeldBack, isUnproven } from '../../../model/services/releases.js'
import {
  endedByItself,
  receivesTraffic,
  hasHealthCheck,
  hasPlacementError,
  isLive,
  isPortless,
  isServing,
  isUndecided,
  mustListen,
  runsAsDesired,
} from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import { isRollingBack } from '../../../model/services/update-state.js'
import { isInvalidNode, meetsConstraints } from '../node.js'
import { followsCompletedRun, inheritRestartState } from '../restart-policy.js'
import {
  blocksSuccessor,
  listFillingTasks,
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

/**
 * How far a rollout has come with one slot. `dirty`: the slot still needs a new task. `busy`: its new task does not
 * serve yet. `done`: nothing is left to wait for. `gone`: the slot no longer exists, or is empty.
 */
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
function mustLeave(slotId: SlotId, task: Task, { nodeOf }: SlotContext): boolean {
  return 'slot' in slotId ? isLeaving(task, nodeOf) : isRestarting(task, nodeOf)
}

/** Whether this is a global service's slot on a paused node. Rollouts skip such slots. */
export function isPausedNode(slotId: SlotId, { nodeOf }: Pick<SlotContext, 'nodeOf'>): boolean {
  return 'nodeId' in slotId && nodeOf(slotId.nodeId)?.spec.Availability === 'pause'
}

/** Returns the slot's tasks that run on a draining node and wait for a replacement elsewhere. */
export function listLeavingTasks({ slotId, tasks }: RolloutSlot, { nodeOf }: SlotContext): readonly Task[] {
  return 'slot' in slotId ? tasks.filter((task) => isDrained(task, nodeOf)) : []
}

/**
 * Returns the work that a slot needs, if any:
 * - `update`: it has an outdated task.
 * - `move`: its task must leave its node, or restart.
 */
export function findNeededWork(slot: RolloutSlot, context: SlotContext): 'update' | 'move' | undefined {
  const { service } = context
  const filling = listFillingTasks(service, slot.tasks)
  if (!isHeldBack(service) && filling.some((task) => isOutdated(task, service, context))) return 'update'
  if (filling.some((task) => mustLeave(slot.slotId, task, context))) return 'move'
  return undefined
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

/**
 * Returns what a task's successor must know about it: whether it listens, and on which port. The successor does not
 * count as serving until it listens too.
 */
function describePredecessor(task: Task): Predecessor | undefined {
  if (!isServing(task)) return mustListen(task) ? task.rollout?.predecessor : undefined
  // For such a task, the node relies on the health check alone, so it is unknown whether the task listens.
  const isUnchecked = task.origin?.fromCompose && hasHealthCheck(task) && !receivesTraffic(task)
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

/**
 * Returns the progress of a slot's update or move.
 * @param failedAtMs when a new task of the slot first failed, if any has.
 */
export function getSlotProgress(
  { slotId, tasks }: RolloutSlot,
  context: SlotContext,
  failedAtMs: number | undefined,
  { isPaced, mustServe }: ThrottleOptions,
): SlotProgress {
  const { service } = context
  if ('nodeId' in slotId) {
    const node = context.nodeOf(slotId.nodeId)
    if (node === undefined || !meetsConstraints(service, node)) return { kind: 'gone' }
    if (isInvalidNode(node)) return { kind: 'unplaceable' }
  }
  // The update delay does not apply to node drains, because an operator is waiting for the drain to finish.
  const { delayMs = 0, monitorMs = 0 } = isPaced ? updateRules(service) : {}
  // The slot's failure has already been counted, so the update moves on after its delay.
  if (failedAtMs !== undefined) return { kind: 'settling', untilMs: failedAtMs + delayMs }

  const filling = listFillingTasks(service, tasks)
  if (filling.length === 0) return { kind: 'gone' }
  const release = getTargetRelease(service, findCurrentTask(tasks))
  const updated = filling.find(
    (task) => !isOutdated(task, release, context) && !mustLeave(slotId, task, context),
  )
  if (updated === undefined) return { kind: 'dirty' }
  // A completed run counts as success, because it may be too short to be seen as RUNNING.
  if (followsCompletedRun(tasks, updated)) return { kind: 'done' }
  if (!isLive(updated)) return { kind: updated.requested?.retry ? 'busy' : 'done' }

  const isInCrashLoop = (updated.restart?.quickFailures ?? 0) > 0
  if (isServing(updated)) {
    // A task in a crash loop serves briefly after each restart. If that counted as success, each restart would let the
    // update stop another working task. So wait for the task's verdict, and for the monitor period.
    if (isInCrashLoop && isPaced && isUndecided(updated)) return { kind: 'busy' }
    const followsCrash = tasks.some(
      (task) => task.status.state === TaskState.Failed && isUnproven(service, task),
    )
    const proofMs = isInCrashLoop || followsCrash ? monitorMs : 0
    return { kind: 'settling', untilMs: statusTimeMs(updated) + Math.max(delayMs, proofMs) }
  }

  const isUnplaced = isUnplaceable(tasks) && !tasks.some((task) => blocksSuccessor(task, context.nodeOf))
  if (isUnplaced) return { kind: 'unplaceable' }
  // The old task still holds the slot.
  if (filling.length > 1) return { kind: 'busy' }
  if (isBetweenRuns(tasks)) return { kind: 'done' }
  if (isInCrashLoop && !mustServe) return { kind: 'broken' }
  return { kind: 'busy' }
}

/** Plans the candidate that updates, moves or restarts a slot. `planSlot` later lets it take over. */
export function planSlotUpdate({ slotId, tasks }: RolloutSlot, context: SlotContext): SlotUpdate {
  const current = findCurrentTask(tasks)
  if (current === undefined) return { slotId, shutdownTaskIds: [] }
  const release = getTargetRelease(context.service, current)
  const live = tasks.filter(isLive)
  const hasNewTask = live.some(
    (task) => !isOutdated(task, release, context) && !mustLeave(slotId, task, context),
  )
  if (hasNewTask) return { slotId, shutdownTaskIds: [] }

  const startsFirst = runsAsDesired(current) && chooseUpdateOrder(current, context) === 'start-first'
  // A task that only moves keeps its restart counters. An update, or a user's restart, resets them.
  const keepsCounters = !isOutdated(current, release, context) && !current.requested?.restart
  const create: NewTaskOptions = {
    release,
    role: 'candidate',
    desiredState: startsFirst ? TaskState.Running : TaskState.Ready,
    ...fieldGroup({
      isRollback: isRollingBack(context.service) ? true : undefined,
      predecessor: choosePredecessor(live, release),
      nodeId: getMoveTarget(current, context),
    }),
    ...(keepsCounters && inheritRestartState(release, current)),
  }
  const oldCandidate = findCandidate(live)
  return { slotId, shutdownTaskIds: oldCandidate === undefined ? [] : [oldCandidate.id], create }
}

/** Returns `TaskRollout.predecessor` for the task that replaces a slot's `live` tasks. */
function choosePredecessor(live: readonly Task[], { spec }: Release): Predecessor | undefined {
  for (const task of live) {
    const predecessor = describePredecessor(task)
    if (predecessor !== undefined) return predecessor
  }
  // A service with ports or routes is a server. Its node may just be late to notice that it listens.
  const isServer = (spec.EndpointSpec?.Ports ?? []).length > 0 || isSite(spec.Labels)
  if (isServer) return undefined
  // The old tasks never listened, so the update does not wait for the new one to open a port.
  const neverListened = live.length > 0 && live.every(isPortless)
  return neverListened ? { kind: 'portless' } : undefined
}

/**
 * Whether a slot's new task has found no node, or has ended before it served.
 * @param begunAtMs when the rollout began to update the slot, in cluster time. Older tasks do not count.
 */
export function hasNoSuccessor(tasks: readonly Task[], begunAtMs: number): boolean {
  const attempts = tasks.filter((task) => createdClusterMs(task) >= begunAtMs)
  if (attempts.some(isServing)) return false
  return attempts.some((task) => endedByItself(task) || (isLive(task) && hasPlacementError(task)))
}
