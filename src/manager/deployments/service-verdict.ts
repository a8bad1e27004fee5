import type { DeploymentCause, Stage } from '../../model/deployment.js'
import { monitorPeriodMs } from '../../model/monitor-period.js'
import { type Service, type Task, createdClusterMs } from '../../model/objects.js'
import { protectsStart } from '../../model/protected-start.js'
import { registryFailure } from '../../model/registry-failure.js'
import { stackOf } from '../../model/stack.js'
import {
  endedByItself,
  hasCompleted,
  hasFailed,
  isActiveTask,
  isCandidate,
  isDesired,
  isLive,
  isRunning,
  newestTask,
  runsAsDesired,
  hasHealthCheck,
  runsOnlyOnce,
} from '../../model/task-predicates.js'
import { TaskState } from '../../model/task-state.js'
import { isPaused, isRollback, isUpdating } from '../../model/update-state.js'
import type { View } from '../../store/schema.js'
import { hasProvenRelease, isTaskDirty } from '../orchestrator/dirty.js'
import { blocksSuccessor } from '../orchestrator/slot.js'
import { statusTimeMs } from '../orchestrator/spec.js'
import {
  hasYetToEnd,
  isSettled,
  serviceState,
  slotsOf,
  slotStates,
  whyUndone,
} from '../orchestrator/status/service-state.js'
import { causeOfTask } from '../orchestrator/status/cause.js'
import { slotFacts, slotState, lifetimeMs } from '../orchestrator/status/slot-state.js'
import { hasReached, slotStability, stabilityOf, watchedSinceMs } from '../orchestrator/status/stability.js'
import { mustComplete } from '../policy/completion.js'
import { openDeployment } from '../policy/deployments.js'
import { candidateOf, holderOf } from '../policy/holder.js'

/** `recheckMs` is how soon the verdict may change merely because time passes, or Infinity. */
export type ReleaseVerdict =
  | { readonly state: 'done' }
  | { readonly state: 'running'; readonly recheckMs: number }
  | { readonly state: 'failed' | 'superseded'; readonly cause: DeploymentCause }

export const untilCommit: ReleaseVerdict = { state: 'running', recheckMs: Infinity }

/** How long a replica may keep failing. Many programs crash until a service that they need is up. */
const graceMs = 30_000
/** How often a failing replica is judged while its grace lasts. */
const recheckMs = 1000

/**
 * Judges whether a service works with its spec.
 * @param nowMs cluster time.
 * @param until how far the replicas must come. A rollback has worked before, so it only needs to serve.
 * @param sinceMs earlier failures do not count.
 */
export function judgeService(
  view: View,
  service: Service,
  nowMs: number,
  until: Stage = isRollback(service) ? 'serving' : 'watched',
  sinceMs = 0,
): ReleaseVerdict {
  if (service.isStopped) return hasYetToEnd(view, service) ? untilCommit : { state: 'done' }
  // Deploying a cron job does not run it.
  if (service.cron !== undefined) return { state: 'done' }
  const current = serviceState(view, service, nowMs)
  const { state } = current
  const failed = (cause = whyFailed(view, service, nowMs)): ReleaseVerdict => ({ state: 'failed', cause })
  if (state === 'paused') return failed()
  if (hasUndoneItself(view, service)) return state === 'updating' ? untilCommit : failed()
  const stability = stabilityOf(view, service, current, nowMs)
  if (stability === 'given-up') return failed()
  if (until !== 'watched' && hasReached(view, service, until, nowMs)) return { state: 'done' }
  // The state remains `failing` for a while after a service has recovered.
  const isUp = state === 'converged' || state === 'failing'
  if (stability === 'stable' && (isUp ? !mustComplete(view, service) : isSettled(current)))
    return { state: 'done' }
  const facts = slotFacts(view, service, nowMs)
  const hopeless = (stability === 'restarting' ? slotsOf(view, service) : [])
    .filter((tasks) => slotStability(tasks, facts) === 'restarting')
    .some((tasks) => keepsFailing(view, service, tasks, nowMs, sinceMs))
  if (hopeless) return failed()
  const unhealthy = view.tasks.by('service', service.id).filter((task) => staysUnhealthy(view, service, task))
  const overdue = unhealthy.find((task) => nowMs - Math.max(statusTimeMs(task), sinceMs) >= graceMs)
  if (overdue !== undefined) return failed(causeOfTask(view, service, overdue))
  if (stability === 'monitoring')
    return { state: 'running', recheckMs: watchLeftMs(view, service, nowMs) || recheckMs }
  return stability === 'restarting' || unhealthy.length > 0 ? { state: 'running', recheckMs } : untilCommit
}

/** Returns the cause that a failed service's update has recorded, or else the end of one of its replicas. */
export function whyFailed(view: View, service: Service, nowMs: number): DeploymentCause {
  const { cause } = service.updateStatus ?? {}
  if (cause === undefined) return whyDown(view, service, nowMs)
  const failsToo = isPaused(service) && hasUndoneItself(view, service)
  return failsToo ? { ...cause, text: `${cause.text}; its previous release fails too` } : cause
}

function whyDown(view: View, service: Service, nowMs: number): DeploymentCause {
  const task = newestTask(
    slotStates(view, slotFacts(view, service, nowMs)).flatMap(({ ended }) => ended ?? []),
  )
  if (task !== undefined && endedByItself(task)) return causeOfTask(view, service, task)
  return { kind: 'stalled', serviceName: service.spec.Name, text: serviceState(view, service, nowMs).reason }
}

/** Returns the rest of the monitor period of the service's youngest task. */
function watchLeftMs(view: View, service: Service, nowMs: number): number {
  const tasks = view.tasks.by('service', service.id).filter(runsAsDesired)
  const sinceMs = tasks.reduce(
    (latestMs, task) => Math.max(latestMs, watchedSinceMs(service, task)),
    -Infinity,
  )
  return Math.max(0, sinceMs + monitorPeriodMs(service.spec.UpdateConfig) - nowMs)
}

/** Whether a task fails its health check in a protected start, and nothing is about to replace it. */
function staysUnhealthy(view: View, service: Service, task: Task): boolean {
  if (task.status.failure !== 'unhealthy' || !isActiveTask(task) || task.requested?.restart) return false
  return !isTaskDirty(service, task, view.nodes.get(task.nodeId))
}

/** Whether a failed release keeps the service from converging, whatever its replicas do. */
export function isUnderFailedRelease(view: View, service: Service): boolean {
  if (service.isStopped) return false
  const { attempt } = openDeployment(view, stackOf(service)) ?? {}
  return (
    isPaused(service) ||
    hasUndoneItself(view, service) ||
    (attempt?.isHalted === true && (service.waitsFor !== undefined || mustComplete(view, service)))
  )
}

/**
 * Judges a stop, a start, a restart or a scaling. The replicas of a release that has worked only need to serve. Under a
 * failed release, any release of a replica counts.
 */
export function judgeReplicas(view: View, service: Service, nowMs: number): ReleaseVerdict {
  const [rejected] = slotsOf(view, service).flatMap((tasks) => failedRestart(tasks) ?? [])
  if (rejected !== undefined) {
    const cause = causeOfTask(view, service, rejected)
    return { state: 'failed', cause: { ...cause, text: `${cause.text}; the old task runs on` } }
  }
  const hasNeverWorked =
    openDeployment(view, stackOf(service))?.attempt.state === 'failed' && !hasProvenRelease(view, service)
  // A restart that applies an edited file is an update.
  const isNew = service.good !== undefined || isUpdating(service) || hasNeverWorked
  const verdict = isUnderFailedRelease(view, service)
    ? judgeAnyRelease(view, service, nowMs)
    : judgeService(view, service, nowMs, isNew && !isRollback(service) ? 'watched' : 'serving')
  if (verdict.state !== 'done') return verdict
  const hasSurplus =
    slotStates(view, slotFacts(view, service, nowMs)).length >
    (service.spec.Mode?.Replicated?.Replicas ?? Infinity)
  const isEnding = (task: Task) =>
    (task.requested?.restart === true && isLive(task)) || blocksSuccessor(task, (id) => view.nodes.get(id))
  return hasSurplus || view.tasks.by('service', service.id).some(isEnding) ? untilCommit : verdict
}

/** Returns the failed candidate that keeps a user's restart of this slot from going on. */
function failedRestart(tasks: readonly Task[]): Task | undefined {
  const [holder, candidate] = [holderOf(tasks), candidateOf(tasks)]
  if (!holder?.requested?.restart || !runsAsDesired(holder)) return undefined
  // Another restart asks for a fresh candidate.
  if (candidate?.restart === undefined || candidate.requested?.retry || isRunning(candidate)) return undefined
  return newestTask(tasks.filter((task) => isCandidate(task) && hasFailed(task)))
}

function judgeAnyRelease(view: View, service: Service, nowMs: number): ReleaseVerdict {
  const { running, desired } = serviceState(view, service, nowMs)
  if (running >= desired || mustComplete(view, service)) return { state: 'done' }
  const facts = slotFacts(view, service, nowMs)
  const staysDown = (tasks: readonly Task[]) =>
    ['failing', 'exited'].includes(slotState(tasks, facts)?.state ?? '') &&
    (!tasks.some(isLive) || keepsFailing(view, service, tasks, nowMs, 0))
  const hasNoRelease = service.waitsFor !== undefined && service.good === undefined
  return hasNoRelease || slotsOf(view, service).some(staysDown)
    ? { state: 'failed', cause: whyDown(view, service, nowMs) }
    : { state: 'running', recheckMs }
}

/** Whether the service's spec comes from the automatic rollback of a failed update. */
export function hasUndoneItself(view: View, service: Service): boolean {
  return whyUndone(view, service) !== undefined
}

/** Returns false while the next restart of a slot is worth waiting for. */
function keepsFailing(
  view: View,
  service: Service,
  tasks: readonly Task[],
  nowMs: number,
  sinceMs: number,
): boolean {
  const { restart, specVersion } = newestTask(tasks.filter(isDesired)) ?? {}
  const last = newestTask(
    tasks.filter(
      (task) => !isDesired(task) && task.specVersion === specVersion && statusTimeMs(task) >= sinceMs,
    ),
  )
  // A single exit may be a server that somebody has stopped.
  const isRepeated = last !== undefined && (restart?.quickFailures ?? 0) > 1
  if (isRepeated && (hasCompleted(last) || crashesWithoutExcuse(view, service, nowMs, graceMs))) return true
  const isRejected = last?.status.state === TaskState.Rejected && last.registryAuth === service.registryAuth
  if (isRejected && registryFailure(last.status.err ?? '').kind === 'denied') return true
  const first = tasks.find(({ id }) => id === restart?.firstFailureId)
  return nowMs - Math.max(first ? statusTimeMs(first) : 0, sinceMs) >= graceMs
}

/** A replica that keeps crashing, with the start of its last attempt. Or any other, with the time when it came up. */
type Replica = { readonly triedAtMs: number } | { readonly upAtMs: number }

/**
 * Whether nothing but its release can explain why a service crashes. Many programs crash until another service is up,
 * often without `depends_on`. So each replica of the stack must be up, or have crashed again since the last one came up.
 * @param nowMs cluster time.
 * @param slowestStartMs how long a task counts as starting if nothing shows that it is ready.
 */
function crashesWithoutExcuse(view: View, service: Service, nowMs: number, slowestStartMs: number): boolean {
  const replicas = [...new Set([service, ...view.services.by('stack', stackOf(service))])]
    .filter(({ isStopped, cron, waitsFor }) => !isStopped && cron === undefined && waitsFor === undefined)
    .flatMap((one) => slotsOf(view, one).flatMap((tasks) => replicaOf(one, tasks) ?? []))
  const allUpAtMs = replicas.reduce(
    (latestMs, one) => Math.max(latestMs, 'upAtMs' in one ? one.upAtMs : 0),
    0,
  )
  const crashes = replicas.filter((one) => 'triedAtMs' in one)
  return crashes.length > 0 && crashes.every(({ triedAtMs }) => triedAtMs >= allUpAtMs)

  function replicaOf(owner: Service, tasks: readonly Task[]): Replica | undefined {
    const { state, ended } = slotState(tasks, slotFacts(view, owner, nowMs)) ?? {}
    if (state === undefined || state === 'resting' || state === 'exited') return undefined
    const task = newestTask(tasks.filter(isDesired)) ?? newestTask(tasks)
    if (task === undefined) return undefined
    // A single crash may be chance, such as two replicas that create the same table.
    if (
      state === 'failing' &&
      ended?.status.state === TaskState.Failed &&
      (task.restart?.quickFailures ?? 0) > 1
    )
      return { triedAtMs: statusTimeMs(ended) - lifetimeMs(ended) }
    if (state === 'done') return { upAtMs: statusTimeMs(task) }
    if (state !== 'running' || task.status.state !== TaskState.Running || mustComplete(view, owner))
      return { upAtMs: Infinity }
    const { portWait } = task.status
    const isWorker = portWait?.kind === 'starting' && portWait.namesNoPort && !runsOnlyOnce(task)
    // Some databases listen while they initialize (`waits.test.ts`).
    const mayInitialize = protectsStart(owner.spec.Labels) && !hasHealthCheck(task)
    if ((portWait !== undefined && !isWorker) || mayInitialize)
      return { upAtMs: statusTimeMs(task) + slowestStartMs }
    // The status keeps its time when the ports open, so this takes the time of the task's last change.
    return { upAtMs: createdClusterMs(task) + task.updatedAtMs - task.createdAtMs }
  }
}
