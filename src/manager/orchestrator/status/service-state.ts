// Summarizes a service in one state, such as `converged` or `failing`, and one sentence that gives the reason. The
// summary is built from the states of the service's replicas (`slot-state.ts`), and any manager can compute it.
import { memoize } from '../../../env/memoize.js'
import { hasLostSchedule, type CronStatus } from '../../../model/services/cron.js'
import { getLocalDigest } from '../../../model/images/local-images.js'
import type { Node, Service, Task } from '../../../model/objects.js'
import { isGlobal, isJob, getServiceMode } from '../../../model/services/service-mode.js'
import { formatOutage } from '../../../model/services/sites.js'
import { isActiveTask, isDesired, isRunning, isServing } from '../../../model/tasks/task-predicates.js'
import { formatCount } from '../../../model/text/units.js'
import {
  awaitsVerdict,
  isPaused,
  isRollback,
  isRolledBack,
  isRollingBack,
  isUpdating,
} from '../../../model/services/update-state.js'
import { isAwaited } from '../../policy/completion.js'
import { describeImageWait } from '../../policy/local-images.js'
import { findLastUndoneRevision } from '../../releases/revisions.js'
import { argv, quoteCommand } from '../../../model/text/shell.js'
import { isMigrating } from '../../policy/completion.js'
import { describeOversize } from '../../policy/service-size.js'
import type { View } from '../../../store/store.js'
import { hasSlotOnNode, meetsConstraints } from '../node.js'
import { blocksSuccessor, groupByNode, groupBySlot } from '../slot.js'
import { getReplicaCount } from '../spec.js'
import {
  collectSlotFacts,
  computeSlotState,
  explainWaiting,
  type SlotFacts,
  type SlotState,
} from './slot-state.js'

/** Service states, ordered from best to worst. */
export const serviceStateNames = [
  'converged',
  'complete',
  'scheduled',
  'stopped',
  'updating',
  'pending',
  'rolled-back',
  'paused',
  'exited',
  'failing',
] as const

export type ServiceStateName = (typeof serviceStateNames)[number]

/** The summary of a service's state that `skep status`, `skep deploy` and the metrics all use. */
export interface ServiceState {
  /**
   * - `converged`: every replica runs with the current spec, or rests between two runs.
   * - `complete`: a job or a set-up service has done all its work.
   * - `scheduled`: a cron job runs or waits for its time, and its last run did not fail.
   * - `stopped`: the service is stopped, or scaled to zero.
   * - `updating`: an update, a rollback or a job is in progress.
   * - `pending`: tasks are missing, but none has failed.
   * - `failing`: a task has failed and no replacement runs, or tasks keep ending soon after they start.
   * - `exited`: a server exited with code 0 or was stopped, and is not restarted.
   * - `paused`: an update failed and waits for an operator.
   * - `rolled-back`: an update failed and was undone. This state lasts until the next update.
   */
  readonly state: ServiceStateName
  /** A sentence that explains why the service has not converged. Empty if it has. */
  readonly reason: string
  /** The number of replicas that are running or have completed. For a job, only completed replicas count. */
  readonly running: number
  readonly desired: number
}

/** Whether the service has reached its desired state and needs no attention. */
export function isSettled({ state }: Pick<ServiceState, 'state'>): boolean {
  return state === 'converged' || state === 'complete' || state === 'scheduled' || state === 'stopped'
}

/**
 * Returns the cache entry for a service's state. Store objects are immutable, so a change of the service or of any
 * input gives a new, empty entry.
 */
const getCacheEntry = memoize(
  (_service: Service, ..._inputs: readonly unknown[]): { state?: ServiceState } => ({}),
)

/**
 * Computes a service's state from the tasks that should be running. Older tasks only help to explain a delay.
 * @param view the store of any manager.
 * @param nowMs cluster time.
 */
export function computeServiceState(view: View, service: Service, nowMs: number): ServiceState {
  const tasks = view.tasks.by('service', service.id)
  const image = view.localImages.get(getLocalDigest(service.spec))
  const awaited = [isAwaited(view, service, 'completed'), isAwaited(view, service, 'healthy')]
  // The cache compares by identity. For several tasks, the store returns the same array until one of them changes. For
  // a single task, it builds a new array each time, so use the task itself as the key.
  const tasksKey = tasks.length > 1 ? tasks : tasks[0]
  const cache = getCacheEntry(service, tasksKey, view.nodes.list(), image, ...awaited)
  // Always recompute a `failing` state, because it is the only one that can change merely because time has passed.
  if (cache.state === undefined || cache.state.state === 'failing')
    cache.state = computeState(view, collectSlotFacts(view, service, nowMs))
  return cache.state
}

/**
 * Returns the state that users see. A site (a service behind the HTTP proxy) with an outage shows as failing, even if
 * its tasks run normally.
 */
export function getDisplayedState({ outage }: Service, current: ServiceState): ServiceState {
  if (outage === undefined || current.state !== 'converged') return current
  return { ...current, state: 'failing', reason: formatOutage(outage) }
}

/** The state that lists show if computing a service's state throws. The error itself is reported as a problem. */
export const unknownState: ServiceState = {
  state: 'failing',
  reason: 'it causes an internal error',
  running: 0,
  desired: 0,
}

function computeState(view: View, facts: SlotFacts): ServiceState {
  const { service } = facts
  if (service.isStopped) return { state: 'stopped', reason: '', running: 0, desired: 0 }
  const slots = listSlotStates(view, facts)
  const desired = desiredSlots(service, slots.length)
  if (service.isComplete) return { state: 'complete', reason: '', running: desired, desired }
  const counts = isJob(service.spec) ? isDone : isSatisfied
  const running = Math.min(slots.filter(counts).length, desired)
  return { ...judge(view, service, slots, { running, desired }), running, desired }
}

/** Returns the state of each slot that has a task. */
export function listSlotStates(view: View, facts: SlotFacts): readonly SlotState[] {
  return listSlots(view, facts.service).flatMap((tasks) => computeSlotState(tasks, facts) ?? [])
}

/** Returns the tasks of each slot. For a job, only those of the current iteration. */
export function listSlots(view: View, service: Service): readonly (readonly Task[])[] {
  const iteration = service.jobStatus?.iteration
  const tasks = view.tasks.by('service', service.id).filter((task) => task.jobIteration === iteration)
  if (!isGlobal(service.spec)) return [...groupBySlot(tasks).values()]
  // An ended task on a node that the service has left is only history.
  const slots: (readonly Task[])[] = []
  for (const [nodeId, slotTasks] of groupByNode(tasks)) {
    if (slotTasks.some(isDesired) || hasSlotOnNode(service, view.nodes.get(nodeId))) slots.push(slotTasks)
  }
  return slots
}

function desiredSlots({ spec }: Service, present: number): number {
  switch (getServiceMode(spec)) {
    case 'replicated':
      return getReplicaCount(spec)
    case 'replicated-job': {
      const { MaxConcurrent = 1, TotalCompletions = MaxConcurrent } = spec.Mode?.ReplicatedJob ?? {}
      return TotalCompletions
    }
    default:
      return present
  }
}

function isDone({ state }: SlotState): boolean {
  return state === 'done'
}

function isSatisfied(slot: SlotState): boolean {
  return ['running', 'resting', 'recovering', 'done'].includes(slot.state)
}

type Judgement = Pick<ServiceState, 'state' | 'reason'>

function judge(
  view: View,
  service: Service,
  slots: readonly SlotState[],
  { running, desired }: Pick<ServiceState, 'running' | 'desired'>,
): Judgement {
  const oversize = running < desired ? describeOversize(service.spec) : undefined
  if (oversize !== undefined)
    return { state: 'failing', reason: `it gets no more tasks, because ${oversize}` }
  if (service.cron !== undefined) return judgeCron(view, service, service.cron)
  const recovering = slots.find(({ state }) => state === 'recovering')
  const failing = slots.find(({ state }) => state === 'failing') ?? recovering
  const exited = slots.find(({ state }) => state === 'exited')
  const blockedReason = slots.find((slot) => slot.blockedReason !== undefined)?.blockedReason
  if (isPaused(service)) return judgePaused(view, service, failing?.reason ?? exited?.reason ?? blockedReason)

  const closedPort = closedPortText(view, service)
  const waiting = slots.find(({ state }) => state === 'waiting')
  // The most serious of the things that hold the service up.
  const trouble =
    failing?.reason ??
    describeImageWait(view, service) ??
    waiting?.reason ??
    closedPort ??
    blockedReason ??
    service.waitsFor ??
    describeEarlierRun(view, service)

  const lacksTasks = running < desired || closedPort !== undefined
  const progress = describeUpdate(service, slots, desired, lacksTasks)
  if (progress !== undefined) return { state: 'updating', reason: withTrouble(progress, trouble) }

  if (desired === 0) {
    if (isGlobal(service.spec)) return { state: 'pending', reason: 'no active node meets its constraints' }
    return { state: 'stopped', reason: '' }
  }
  if (!lacksTasks && recovering === undefined) return judgeSettled(view, service, slots)
  if (failing !== undefined) return { state: 'failing', reason: failing.reason }
  if (exited !== undefined) return { state: 'exited', reason: exited.reason }
  if (isJob(service.spec)) {
    return { state: 'updating', reason: withTrouble(`${running} of ${desired} tasks are complete`, trouble) }
  }
  return { state: 'pending', reason: trouble ?? 'tasks are about to be created' }
}

/** Says that a migration's new run waits for the one of an earlier deployment, if it does. */
function describeEarlierRun(view: View, service: Service): string | undefined {
  const isEarlier = (task: Task) =>
    task.specVersion !== service.specVersion || task.jobIteration !== service.jobStatus?.iteration
  const tasks = view.tasks.by('service', service.id)
  if (!tasks.some((task) => isEarlier(task) && isMigrating(view, service, task))) return undefined
  return `its earlier run has yet to end. If that hangs, run ${quoteCommand(argv('skep stop', service.spec.Name))}, and deploy again`
}

/** Explains a paused update. @param trouble what is wrong with the replicas now. */
function judgePaused(view: View, service: Service, trouble: string | undefined): Judgement {
  const { message = '', plainMessage = message, stalledBy } = service.updateStatus ?? {}
  const undone = explainAutoRollback(view, service)
  const text = undone ? `${undone}, but the previous release fails too: ${plainMessage}` : plainMessage
  // The message of a stalled update already includes `trouble`, so do not repeat it.
  return { state: 'paused', reason: trouble === stalledBy ? text : withTrouble(text, trouble) }
}

/**
 * Says how far an update or a rollback has come. Returns undefined if none is in progress.
 * @param lacksTasks whether some replica does not run, or has a closed port.
 */
function describeUpdate(
  service: Service,
  slots: readonly SlotState[],
  desired: number,
  lacksTasks: boolean,
): string | undefined {
  if (awaitsVerdict(service)) return 'the update tries a canary first'
  const outdated = slots.filter(({ isOutdated }) => isOutdated).length
  // Ignore a job's update status: jobs have no rolling updates, so after a rollback it stays `rollback_started`.
  const hasRollingUpdate = isUpdating(service) && !isJob(service.spec)
  if (!hasRollingUpdate && outdated === 0) return undefined

  const rollsBack = isRollingBack(service)
  // Users see "N of M running" too, which counts old and new tasks. A second "N of M" would look like a contradiction.
  const left = Math.min(outdated, desired)
  if (left > 0) return `${formatCount(left, 'replica')} left to ${rollsBack ? 'roll back' : 'update'}`
  const noun = rollsBack ? 'rollback' : 'update'
  return lacksTasks ? `the ${noun} waits for its new tasks` : `the ${noun} monitors its new tasks`
}

/** Describes a task that has had time to start, and is not ready because connections do not reach it. */
function closedPortText(view: View, { id }: Service): string | undefined {
  const task = view.tasks
    .by('service', id)
    .find((task) => isActiveTask(task) && task.status.portWait?.kind === 'timed-out' && !isServing(task))
  if (task === undefined) return undefined
  const reason = explainWaiting(task, { nodeOf: (nodeId) => view.nodes.get(nodeId) })
  return `${reason}; if that is intended, give the service a health check`
}

function judgeCron(view: View, service: Service, { lastRun }: CronStatus): Judgement {
  const waiting = view.tasks
    .by('service', service.id)
    // A node can hold a run up too, for example because its volume is gone.
    .find((task) => isActiveTask(task) && !isRunning(task) && (task.status.err ?? '') !== '')
  if (waiting !== undefined)
    return { state: 'pending', reason: explainWaiting(waiting, { nodeOf: (id) => view.nodes.get(id) }) }
  if (hasLostSchedule(service)) return { state: 'stopped', reason: 'its schedule was removed' }
  // A node that is down or drained counts, because it may be back in time for the run.
  const nodes = view.nodes.list().filter((node) => node.witness !== true && meetsConstraints(service, node))
  if (nodes.length === 0) return { state: 'pending', reason: 'no node meets its constraints' }
  if (!nodes.some((node) => isLargeEnough(node, service)))
    return { state: 'pending', reason: 'no node has the CPUs and memory that it reserves' }
  if (lastRun?.error === undefined) return { state: 'scheduled', reason: '' }
  return { state: 'failing', reason: `run ${lastRun.iteration} did not succeed: ${lastRun.error}` }
}

/**
 * Whether the node's total capacity covers the service's reservations, ignoring other tasks. True if the node has not
 * reported its capacity.
 */
function isLargeEnough({ description }: Node, { spec }: Service): boolean {
  const reserved = spec.TaskTemplate?.Resources?.Reservations
  const { NanoCPUs = Infinity, MemoryBytes = Infinity } = description?.Resources ?? {}
  return (reserved?.NanoCPUs ?? 0) <= NanoCPUs && (reserved?.MemoryBytes ?? 0) <= MemoryBytes
}

function withTrouble(text: string, trouble: string | undefined): string {
  return trouble === undefined ? text : `${text}; ${trouble}`
}

function judgeSettled(view: View, service: Service, slots: readonly SlotState[]): Judgement {
  const reason = isRolledBack(service) ? explainAutoRollback(view, service) : undefined
  if (reason !== undefined) return { state: 'rolled-back', reason }
  return { state: slots.every(isDone) ? 'complete' : 'converged', reason: '' }
}

/** Describes the failed update, if the service's spec comes from its automatic rollback. That may still be running. */
export function explainAutoRollback(view: View, service: Service): string | undefined {
  const last = isRollback(service) ? findLastUndoneRevision(view, service.id) : undefined
  if (last?.replacedBy !== 'failure') return undefined
  const rollbackReason = service.updateStatus?.rollbackReason
  const text = `the update to revision ${last.number} failed and was rolled back`
  return rollbackReason === undefined ? text : `${text} ${rollbackReason}`
}

/**
 * Whether a task of the service runs, is about to run, or is still stopping. A task on a lost node does not count as
 * stopping, because its end is never reported.
 */
export function hasYetToEnd(view: View, { id }: Pick<Service, 'id'>): boolean {
  return view.tasks
    .by('service', id)
    .some((task) => isActiveTask(task) || blocksSuccessor(task, (node) => view.nodes.get(node)))
}
