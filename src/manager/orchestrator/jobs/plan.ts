// Decides which tasks of a replicated or global job to create, start, stop or delete. Each execution of a job is an
// iteration. A slot is one of the completions that the iteration needs, or one node for a global job.
import { parseStoredConstraints, nodeMatches } from '../../../model/placement/constraint.js'
import { acceptsTasks } from '../../../model/nodes/node-absence.js'
import type { Node, Service, Task } from '../../../model/objects.js'
import { isOneOff } from '../../../model/services/one-off.js'
import { getRelease } from '../../../model/services/releases.js'
import { getServiceMode } from '../../../model/services/service-mode.js'
import {
  endedByItself,
  hasCompleted,
  hasPlacementError,
  isActiveTask,
  isAssigned,
  isDead,
  isDesired,
  isMarkedForRemoval,
  findNewestTask,
} from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import { describeOversize } from '../../policy/service-size.js'
import { isTaskDirty } from '../dirty.js'
import { isInvalidNode, type NodeOf } from '../node.js'
import { isDue, promotionDelayMs } from '../plan-slot.js'
import { isFinal, inheritRestartState, planNextRestart } from '../restart-policy.js'
import { groupByNode, groupBySlot, blocksSuccessor, getSlotId } from '../slot.js'
import { statusTimeMs } from '../spec.js'
import type { NewTaskOptions, SlotId } from '../task.js'

export interface JobView {
  readonly service: Service
  /** All tasks of the job, including those of earlier iterations. */
  readonly tasks: readonly Task[]
  readonly nodes: readonly Node[]
  readonly nodeOf: NodeOf
  readonly nowMs: number
  /** Number of tasks to keep per slot. */
  readonly historyLimit: number
  /** Whether a task of an earlier iteration must run to its end. See `isMigrating`. */
  readonly isMigrating?: (task: Task) => boolean
  /** The most slots that a replicated job may get now. Default: all. */
  readonly allowedSlots?: number
}

export interface JobPlan {
  readonly slots: readonly JobSlot[]
  /** Tasks to stop and then delete. */
  readonly removeTaskIds: readonly string[]
  /** Finished tasks to delete because they exceed the history limit. */
  readonly forgetTaskIds: readonly string[]
  /** True if the job's current iteration has no running tasks, and none left to start. */
  readonly isFinished: boolean
  /** True if further slots should get a task now, but may not. */
  readonly isPartial: boolean
}

/**
 * The actions for one slot. They are written in one transaction, so that a failed task is never stopped without its
 * restart attempt being counted.
 */
interface SlotOutcome {
  readonly state: 'complete' | 'running' | 'given up' | 'empty'
  readonly shutdown?: readonly Task[]
  /** A task that has waited long enough in desired state READY, and can now start. */
  readonly promote?: Task
  readonly create?: NewTaskOptions | undefined
  readonly recheckAtMs?: number | undefined
}

export type JobSlot = SlotOutcome & { readonly slotId: SlotId }

/**
 * Plans the tasks of a job. Writes nothing.
 *
 * Behaviour: moby/swarmkit manager/orchestrator/jobs. Unlike in swarmkit, a task on a lost or drained node moves
 * immediately, a slot without attempts left stays failed, global jobs obey the attempt limit, and old tasks are subject
 * to the history limit.
 */
export function planJob(view: JobView): JobPlan {
  const iteration = view.service.jobStatus?.iteration ?? 0
  const currentTasks = view.tasks.filter((task) => task.jobIteration === iteration)
  const oldTasks = view.tasks.filter((task) => task.jobIteration !== iteration)
  const { slots, free, isPartial = false } = planIteration(view, currentTasks, iteration)

  const migrating = new Set(oldTasks.filter((task) => view.isMigrating?.(task)))

  const newSlots: JobSlot[] = []
  if (migrating.size === 0 && !awaitsPreviousRun(view, oldTasks)) {
    const create = { desiredState: TaskState.Complete, jobIteration: iteration }
    for (const slotId of free) newSlots.push({ slotId, state: 'running', create })
  }

  const removeTaskIds: string[] = []
  const isReplicated = getServiceMode(view.service.spec) === 'replicated-job'
  for (const task of oldTasks) {
    // A replicated job keeps the finished tasks of earlier iterations, so that users can still see them.
    if ((isReplicated && isDead(task)) || migrating.has(task)) continue
    if (!isMarkedForRemoval(task)) removeTaskIds.push(task.id)
  }

  return {
    slots: [...slots, ...newSlots],
    isFinished: !isPartial && free.length === 0 && slots.every(({ state }) => state !== 'running'),
    isPartial,
    removeTaskIds,
    forgetTaskIds: listSurplusHistory(view, iteration),
  }
}

/** Whether a task of a cron job's previous run has yet to stop. The runs of a cron job must never overlap. */
function awaitsPreviousRun({ service, nodeOf }: JobView, oldTasks: readonly Task[]): boolean {
  if (service.cron === undefined) return false
  // The plan tells these tasks to stop, so treat them as stopping already.
  return oldTasks.some((task) => blocksSuccessor({ ...task, desiredState: TaskState.Remove }, nodeOf))
}

interface ModePlan {
  readonly slots: readonly JobSlot[]
  /** The empty slots that get a task now. */
  readonly free: readonly SlotId[]
  readonly isPartial?: boolean
}

function planIteration(view: JobView, tasks: readonly Task[], iteration: number): ModePlan {
  const { spec, cron } = view.service
  if (cron !== undefined && cron.run === undefined) return planIdleJob(tasks)
  if (getServiceMode(spec) === 'global-job') return planGlobalJob(view, tasks, iteration)
  return planReplicatedJob(view, tasks, iteration)
}

/** Plans a cron job between runs: creates no tasks, and stops any left over from a run that timed out. */
function planIdleJob(tasks: readonly Task[]): ModePlan {
  const stop = (task: Task): JobSlot => ({ slotId: getSlotId(task), state: 'given up', shutdown: [task] })
  return { slots: tasks.filter(isActiveTask).map(stop), free: [] }
}

function planReplicatedJob(view: JobView, tasks: readonly Task[], jobIteration: number): ModePlan {
  const mode = view.service.spec.Mode?.ReplicatedJob ?? {}
  const maxConcurrent = mode.MaxConcurrent ?? 1
  const total = mode.TotalCompletions ?? maxConcurrent
  const slots: JobSlot[] = []
  const taken = new Set<number>()
  for (const [slot, slotTasks] of groupBySlot(tasks)) {
    const outcome = planJobSlot(slotTasks, view, jobIteration)
    slots.push({ slotId: { slot }, ...outcome })
    if (outcome.state !== 'empty') taken.add(slot)
  }

  const running = slots.filter(({ state }) => state === 'running').length
  const missing = Math.min(maxConcurrent - running, total - taken.size)
  const isTooLarge = describeOversize(view.service.spec) !== undefined
  const toCreate = isTooLarge ? 0 : Math.min(missing, view.allowedSlots ?? Infinity)
  const free: SlotId[] = []
  for (let slot = 0; free.length < toCreate; slot++) {
    if (!taken.has(slot)) free.push({ slot })
  }
  return { slots, free, isPartial: toCreate < missing }
}

function planGlobalJob(view: JobView, tasks: readonly Task[], jobIteration: number): ModePlan {
  const { service, nodes, nodeOf } = view
  const constraints = parseStoredConstraints(service.spec.TaskTemplate?.Placement)
  const slots: JobSlot[] = []
  const taken = new Set<string>()
  for (const [nodeId, slotTasks] of groupByNode(tasks)) {
    let outcome = planJobSlot(slotTasks, view, jobIteration)
    // The slot cannot move, so a lost or drained node gets no replacement.
    if (isInvalidNode(nodeOf(nodeId))) outcome = { ...outcome, create: undefined }
    slots.push({ slotId: { nodeId }, ...outcome })
    if (outcome.state !== 'empty') taken.add(nodeId)
  }

  const free: SlotId[] = []
  for (const node of nodes) {
    if (acceptsTasks(node) && !taken.has(node.id) && nodeMatches(constraints, node))
      free.push({ nodeId: node.id })
  }
  return { slots, free }
}

function planJobSlot(tasks: readonly Task[], view: JobView, jobIteration: number): SlotOutcome {
  const { service, nowMs, nodeOf } = view
  if (tasks.some(hasCompleted)) return { state: 'complete' }
  const desired = tasks.filter(isDesired)
  const task = findNewestTask(desired)
  if (task === undefined) return planStoppedSlot(tasks, view)
  if (needsNewSpec(task, service)) return { state: 'empty', shutdown: desired }

  if (isDead(task)) {
    // A task can be rejected during its own restart delay. Replacing it at once would make a tight loop.
    if (!isDue(task, nowMs)) return { state: 'running', recheckAtMs: task.notBeforeMs }
  } else {
    const hasLostNode = task.nodeId !== undefined && isInvalidNode(nodeOf(task.nodeId))
    if (!hasLostNode) return waitOrRun(task, { ...view, tasks })
  }

  // An interrupted one-off command may have done half of its work, so only its user may repeat it.
  if (isOneOff(service.spec) || isFinal(task)) return { state: 'given up', shutdown: desired }
  const desiredState = TaskState.Ready
  if (!endedByItself(task)) {
    const options = { desiredState, jobIteration, ...inheritRestartState(service, task) }
    return { state: 'running', shutdown: desired, create: options }
  }
  const { restart, delayMs } = planNextRestart(service, task, undefined, nowMs, false)
  const options = { desiredState, jobIteration, restart, notBeforeMs: nowMs + delayMs }
  return { state: 'running', shutdown: desired, create: options }
}

/** Plans a slot whose tasks have all been told to stop, and of which none has completed. */
function planStoppedSlot(tasks: readonly Task[], { service, nodeOf }: JobView): SlotOutcome {
  const last = findNewestTask(tasks)
  if (last !== undefined) {
    if (isOneOff(service.spec)) return { state: 'given up' }
    if (isFinal(last) && last.requested?.retry !== true) return { state: 'given up' }
  }
  const isStillStopping = tasks.some((task) => blocksSuccessor(task, nodeOf))
  return { state: isStillStopping ? 'running' : 'empty' }
}

/**
 * Whether a cron job's task must be replaced because the job was updated while the task was still waiting for a node.
 * Updating a cron job does not start a new run, so the task would otherwise keep its old spec.
 */
function needsNewSpec(task: Task, service: Service): boolean {
  if (service.cron === undefined || task.specVersion === service.specVersion) return false
  if (service.waitsFor !== undefined && getRelease(service, task) !== service) return false
  // Replace a task that no node accepts even if its own spec is unchanged, because the update may have fixed a service
  // label that prevented its placement.
  return hasPlacementError(task) || (!isAssigned(task) && isTaskDirty(service, task, undefined))
}

function waitOrRun(task: Task, view: JobView): SlotOutcome {
  if (task.desiredState !== TaskState.Ready) return { state: 'running' }
  const waitsMs = promotionDelayMs(task, view)
  if (waitsMs > 0) return { state: 'running', recheckAtMs: view.nowMs + waitsMs }
  return { state: 'running', promote: task }
}

/**
 * Returns the IDs of the finished tasks that exceed the history limit. Of the current iteration, it keeps the
 * successful tasks and each slot's newest task, because the job's progress is computed from them.
 */
function listSurplusHistory({ service, tasks, historyLimit }: JobView, iteration: number): readonly string[] {
  const groups = getServiceMode(service.spec) === 'global-job' ? groupByNode(tasks) : groupBySlot(tasks)
  const surplus: string[] = []
  for (const slotTasks of groups.values()) {
    const count = slotTasks.length - historyLimit
    if (count <= 0) continue
    const last = findNewestTask(slotTasks.filter((task) => task.jobIteration === iteration))
    const oldestFirst = slotTasks
      .filter((task) => task !== last && isDead(task))
      .filter((task) => task.jobIteration !== iteration || !hasCompleted(task))
      .sort((a, b) => statusTimeMs(a) - statusTimeMs(b))
    surplus.push(...oldestFirst.slice(0, count).map(({ id }) => id))
  }
  return surplus
}
