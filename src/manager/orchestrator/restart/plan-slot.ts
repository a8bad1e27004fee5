import { nanosPerMs } from '../../../model/duration.js'
import { createdClusterMs, type Node, type Release, type Service, type Task } from '../../../model/objects.js'
import { isFallback } from '../../../model/releases.js'
import { isSite } from '../../../model/sites.js'
import {
  endedByItself,
  isDead,
  isLive,
  isRunning,
  isServing,
  newestTask,
  servesAsDesired,
  standsBy,
} from '../../../model/task-predicates.js'
import { TaskState } from '../../../model/task-state.js'
import { awaitsVerdict, isPaused } from '../../../model/update-state.js'
import { mayFallBack, releaseFor } from '../../policy/admission.js'
import { isPrepared } from '../../policy/successors.js'
import { holdsAddressFor, isInTheWay, type FitsInsteadOf } from '../in-the-way.js'
import { isInvalidNode, type NodeOf } from '../node.js'
import {
  blocksSuccessor,
  fillingTasks,
  isDrained,
  isLeaving,
  isOutdated,
  orderOf,
  originOfNext,
} from '../slot.js'
import { updateRules } from '../spec.js'
import type { NewTaskOptions } from '../task.js'
import { isFinal, movedRestart, nextRestart, shouldRestart, withExcusedAttempts } from '../restart-policy.js'
import { planFallback } from './fallback.js'

export interface SlotView {
  readonly service: Service
  readonly tasks: readonly Task[]
  readonly nodeOf: NodeOf
  /** See `isTiedToNode`. */
  readonly isTied: (task: Task) => boolean
  readonly nowMs: number
  /** Returns how long a task was RUNNING before it ended, or undefined if that is unknown. */
  readonly ranMs: (task: Task) => number | undefined
  /** IDs of the tasks whose failure has just been counted against the service's rolling update. */
  readonly failedUpdate: ReadonlySet<string>
  /** See `mayStopAnother`. */
  readonly mayStop: () => boolean
  /** See `isSpare`. */
  readonly isSpare: (task: Task) => boolean
  readonly lacksDependency: () => boolean
  readonly fitsInsteadOf: FitsInsteadOf
}

interface ReleaseView extends SlotView {
  /** See `releaseFor`. */
  readonly release: Release
}

export interface SlotPlan {
  readonly shutdownTaskIds: readonly string[]
  readonly promoteTaskIds: readonly string[]
  /** Set if the slot needs a replacement task. */
  readonly replacement?: NewTaskOptions
  /** Set if the slot needs a task of the last good release, until the newer one can take over. */
  readonly fallback?: NewTaskOptions
  /** Cluster time at which to plan the slot again, even if nothing changes. */
  readonly recheckAtMs?: number
  /** The tasks in `shutdownTaskIds` that stop because their successor is prepared. */
  readonly relieved: readonly Task[]
  /** Those successors. Their wait for the old task begins now. */
  readonly preparedTaskIds: readonly string[]
  /** Tasks whose "waits to be moved" status message must be reset, because they no longer have to leave their node. */
  readonly stayingTaskIds: readonly string[]
  /** The slot has no task. Whether it needs one is decided for the whole service. */
  readonly empty: boolean
}

/** How long a new task waits for its predecessor to stop. A longer stop grace period extends this. */
const oldTaskTimeoutMs = 60_000
const stopMarginMs = 10_000
/** How often a prepared task asks again whether enough other slots serve. */
const budgetCheckMs = 500

/**
 * Decides what should happen in one slot, without writing anything. It replaces tasks that have ended or lost their
 * node, and starts a waiting task once its restart delay is over and its predecessor has stopped. It stops the old
 * task once the new one is prepared (stop-first) or runs (start-first).
 *
 * Behaviour: moby/swarmkit manager/orchestrator/restart/restart.go. Unlike in swarmkit, a slot never gets two
 * replacements, a new task waits at least for the old task's grace period, and a serving task on a draining node stays
 * until its slot is moved (see `Rollout`).
 */
export function planSlot(slot: SlotView): SlotPlan {
  const { service, tasks, nowMs } = slot
  const view = { ...slot, release: releaseFor(service, tasks) }
  const live = tasks.filter(isLive)
  const due: number[] = []
  const ended: Task[] = []
  for (const task of live) {
    if (task.requested?.retry === true || isWithdrawn(task, view)) {
      ended.push(task)
      continue
    }
    if (!isDead(task) && (!isOnInvalidNode(task, view) || awaitsMove(task, view))) continue
    // A replacement task can fail while it is still waiting out the restart delay. Let that delay finish before
    // replacing it again, to avoid a tight restart loop.
    const waitsMs = isDead(task) ? remainingMs(task.notBeforeMs, nowMs) : 0
    if (waitsMs > 0) due.push(nowMs + waitsMs)
    else ended.push(task)
  }
  const left = live.filter((task) => !ended.includes(task))
  const replacement = replacementFor(ended, left, view)
  const { fallback, dueMs } = view.release === service ? planFallback(ended, left, view) : {}
  if (dueMs !== undefined) due.push(dueMs)
  const winner = left.find((task) => !isDead(task) && isSettled(task, view))
  // A canary is compared with the old version, of which its predecessor may be the only task.
  const isBaseline = (task: Task) => awaitsVerdict(view.service) && isServing(task) && isDirtyTask(task, view)
  const superseded =
    winner === undefined
      ? left.filter((task) => givesWay(task, left, view) || isOvertaken(task, left, view))
      : left.filter((task) => task !== winner && !isDead(task) && !isBaseline(task))
  const promoted: string[] = []
  const relieved: Task[] = []
  const prepared: string[] = []
  for (const task of left) {
    if (task.desiredState !== TaskState.Ready || isDead(task)) continue
    const holder = left.find((old) => holdsAddressFor(old, task) && orderOf(old, view) === 'stop-first')
    if (holder !== undefined && !isFallback(service, task) && !isDirtyTask(task, view)) {
      if (view.isSpare(holder) && view.fitsInsteadOf(task, holder)) superseded.push(holder)
      else due.push(nowMs + budgetCheckMs)
    }
    // Wait while an outdated task is being stopped, because it may already be starting.
    if (superseded.length > 0 || awaitsPreparation(task, view)) continue
    // Tasks of two releases can wait in one slot. With stop-first, only one of them may start.
    if (updateRules(service).order === 'stop-first' && (promoted.length > 0 || left.some(isAboutToRun)))
      continue
    const isBesideNewer = isFallback(service, task) && isDirtyTask(task, view)
    const running = isBesideNewer ? [] : left.filter((old) => old !== task && isRunning(old))
    if (running.some((old) => orderOf(old, view, task) === undefined)) continue
    const first = running.filter((old) => orderOf(old, view, task) === 'stop-first')
    const waitsMs = first.length > 0 ? remainingMs(task.notBeforeMs, nowMs) : promotionDelayMs(task, view)
    if (waitsMs > 0) due.push(nowMs + waitsMs)
    else if (first.length === 0 && task.assignment?.insteadOf === undefined) promoted.push(task.id)
    else if (isPrepared(task, view.nodeOf(task.nodeId)) && !isDirtyTask(task, view)) {
      const isOptional = first.some((old) => isServing(old) && !isLeaving(old, view.nodeOf))
      if (isOptional && !view.mayStop()) due.push(nowMs + budgetCheckMs)
      else {
        relieved.push(...first)
        prepared.push(task.id)
      }
    }
  }
  return {
    relieved,
    preparedTaskIds: prepared,
    stayingTaskIds: left.filter((task) => isStaying(task, view)).map(({ id }) => id),
    shutdownTaskIds: [...ended, ...superseded, ...relieved].map(({ id }) => id),
    promoteTaskIds: promoted,
    ...(replacement === undefined
      ? {}
      : { replacement: { ...replacement, ...originOfNext(service, tasks) } }),
    ...(fallback && { fallback }),
    ...(due.length === 0 ? {} : { recheckAtMs: Math.min(...due) }),
    empty: left.length === 0 && (replacement ?? fallback) === undefined && !staysFilled(ended, view),
  }
}

/**
 * Whether a task that does not serve yet is obsolete. A new one is if the slot has returned to the last good release, or
 * if its update has paused while the old task serves. One of the good release is if the slot can no longer return.
 */
function isWithdrawn(task: Task, view: ReleaseView): boolean {
  const { service, release, tasks } = view
  if (release !== service) return !isFallback(service, task) && !isServing(task)
  if (isFallback(service, task)) return task.status.state < TaskState.Starting && !mayFallBack(service, tasks)
  if (!isPaused(service) || task.desiredState !== TaskState.Ready) return false
  return tasks.some(servesAsDesired) && !tasks.some((old) => isLeaving(old, view.nodeOf))
}

/**
 * Whether an outdated task that does not run must stop, because its successor is prepared or needs its room. A waiting
 * task of an abandoned release gives way to any successor.
 */
function givesWay(old: Task, left: readonly Task[], view: ReleaseView): boolean {
  const isAbandoned = old.desiredState === TaskState.Ready && !isFallback(view.service, old)
  const takesOver = (task: Task) => isAbandoned || standsBy(task) || isInTheWay(old, task, view.fitsInsteadOf)
  if (isRunning(old) || isDead(old) || !isDirtyTask(old, view)) return false
  return left.some((task) => !isDirtyTask(task, view) && takesOver(task))
}

/** Whether a task that was told to run has no node, while another is prepared. Each could wait for the other forever. */
function isOvertaken(task: Task, left: readonly Task[], view: ReleaseView): boolean {
  if (!isAboutToRun(task) || task.nodeId !== undefined) return false
  return left.some((other) => standsBy(other) && !isDirtyTask(other, view))
}

function isAboutToRun({ desiredState, status }: Task): boolean {
  return desiredState === TaskState.Running && status.state < TaskState.Running
}

/** Whether a new release's task must be prepared before it is told to run, so that the slot can still fall back. */
function awaitsPreparation(task: Task, { service, tasks }: SlotView): boolean {
  return !standsBy(task) && !isFallback(service, task) && mayFallBack(service, tasks)
}

/** Whether the slot still counts as filled, and so needs no new task, once the `ended` tasks are shut down. */
function staysFilled(ended: readonly Task[], { service, tasks }: SlotView): boolean {
  const after = tasks.map((task) =>
    ended.includes(task) ? { ...task, desiredState: TaskState.Shutdown } : task,
  )
  return fillingTasks(service, after).length > 0
}

function isOnInvalidNode(task: Task, { nodeOf }: SlotView): boolean {
  return task.nodeId !== undefined && isInvalidNode(nodeOf(task.nodeId))
}

/** Whether the task keeps running on a drained node until the rollout has moved its slot. */
function awaitsMove(task: Task, view: SlotView): boolean {
  return isDrained(task, view.nodeOf) && !view.isTied(task)
}

/** Whether the task is serving, is up to date, and is staying on its node. If so, the slot's other tasks can stop. */
function isSettled(task: Task, view: ReleaseView): boolean {
  if (!isServing(task) || task.desiredState !== TaskState.Running) return false
  return !isLeaving(task, view.nodeOf) && !isDirtyTask(task, view)
}

function isStaying(task: Task, { nodeOf }: SlotView): boolean {
  return task.status.waitsToLeave === true && !isDead(task) && !isLeaving(task, nodeOf)
}

function isDirtyTask(task: Task, view: ReleaseView): boolean {
  return isOutdated(task, view.release, view)
}

function replacementFor(
  ended: readonly Task[],
  left: readonly Task[],
  view: ReleaseView,
): NewTaskOptions | undefined {
  const { service, release, tasks, nowMs } = view
  const desiredState = TaskState.Ready
  if (left.length === 0 && fillingTasks(service, tasks).some(({ requested }) => requested?.retry))
    return { desiredState }
  const last = newestTask(ended.filter((task) => !isDirtyTask(task, view))) ?? newestTask(ended)
  if (last === undefined) return undefined
  const upToDate = left.some((task) => !isLeaving(task, view.nodeOf) && !isDirtyTask(task, view))
  if (upToDate) return undefined
  // The failed task has an outdated spec. Replacing it would update or move this slot before the rollout reaches it.
  if (left.some(isServing) && isDirtyTask(last, view)) return undefined
  // The old task was stopped for one that never started. So it returns at once, whatever the restart policy says.
  if (release !== service && isDirtyTask(last, view)) return { desiredState }
  // A task that must leave its node needs a successor, whatever the update's state and the restart policy say.
  const isNeeded = left.some((task) => isLeaving(task, view.nodeOf))
  if (left.length > 0 && isPaused(service) && !isNeeded) return undefined
  const predecessor = last.rollout?.predecessor
  const inherited: NewTaskOptions = {
    desiredState,
    ...(predecessor?.kind === 'listening' && { predecessor }),
  }
  // A task that was only prepared has never run, so it is replaced even with the restart condition `none`.
  if (!endedByItself(last) && isFinal(last) && last.desiredState !== TaskState.Ready) return undefined
  if (!endedByItself(last)) return { ...inherited, ...movedRestart(release, last) }
  const counted = withExcusedAttempts(last, view.lacksDependency)
  if (!shouldRestart(counted) && !isNeeded) return undefined
  const next = nextRestart(release, counted, view.ranMs(last), nowMs, view.failedUpdate.has(last.id))
  return { ...inherited, restart: next.restart, notBeforeMs: nowMs + next.delayMs }
}

/** Whether the task's restart delay has elapsed. */
export function isDue(task: Task, nowMs: number): boolean {
  return remainingMs(task.notBeforeMs, nowMs) === 0
}

/**
 * Returns how much longer a READY task must wait to start. It waits for its restart delay to pass, and for the slot's
 * older tasks to stop.
 */
export function promotionDelayMs(
  task: Task,
  { tasks, nowMs, nodeOf }: Pick<SlotView, 'tasks' | 'nowMs' | 'nodeOf'>,
): number {
  const waits = tasks
    .filter((other) => blocksSuccessor(other, nodeOf))
    .map((other) =>
      remainingMs(stopBeginsMs(task, nodeOf(other.nodeId), nowMs) + stopTimeoutMs(other), nowMs),
    )
  return Math.max(remainingMs(task.notBeforeMs, nowMs), ...waits)
}

/**
 * Returns the time from which `task` counts its timeout while waiting for the old task on `node` to stop. A
 * disconnected node has not received the stop request, so the timeout does not start until it reconnects or is marked
 * as down.
 */
function stopBeginsMs(task: Task, node: Node | undefined, nowMs: number): number {
  if (node?.status.state === 'disconnected') return nowMs
  return Math.max(
    task.notBeforeMs ?? 0,
    createdClusterMs(task),
    node?.status.state === 'ready' ? (node.status.sinceMs ?? 0) : 0,
  )
}

function stopTimeoutMs(task: Task): number {
  const graceMs = (task.spec.ContainerSpec?.StopGracePeriod ?? 0) / nanosPerMs
  // A site has one period for its open requests, and another after its stop signal.
  const periods = isSite(task.serviceAnnotations.labels) ? 2 : 1
  return Math.max(oldTaskTimeoutMs, periods * graceMs + stopMarginMs)
}

function remainingMs(atMs: number | undefined, nowMs: number): number {
  return atMs === undefined ? 0 : Math.max(0, atMs - nowMs)
}
