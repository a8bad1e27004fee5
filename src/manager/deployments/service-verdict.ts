// Decides whether a change of one service has worked, has failed, or is still in progress. `verdict.ts` combines these
// results for a stack's deployment, and the API reports them for commands that act on a single service. A release is
// one version of the service's spec. For the stages `serving` and `watched`, see `orchestrator/status/stage.ts`.
import type { DeploymentCause, Stage } from '../../model/stacks/deployment.js'
import type { Service, Task } from '../../model/objects.js'
import { isOneOff } from '../../model/services/one-off.js'
import { getStackName } from '../../model/stacks/stack.js'
import {
  endedByItself,
  hasFailed,
  isCandidate,
  isLive,
  isRunning,
  findNewestTask,
  runsAsDesired,
} from '../../model/tasks/task-predicates.js'
import { isPaused } from '../../model/services/update-state.js'
import { getReleases } from '../../model/services/releases.js'
import type { View } from '../../store/schema.js'
import { listRelatedServices } from '../orchestrator/dependencies/related.js'
import { blocksSuccessor } from '../orchestrator/slot.js'
import { followsCompletedRun } from '../orchestrator/restart-policy.js'
import {
  hasYetToEnd,
  computeServiceState,
  listSlots,
  listSlotStates,
  explainAutoRollback,
} from '../orchestrator/status/service-state.js'
import { findTaskCause } from '../orchestrator/status/cause.js'
import { collectSlotFacts } from '../orchestrator/status/slot-state.js'
import { findStage, hasReached, hasSlotFailed, isHealthy } from '../orchestrator/status/stage.js'
import { mustComplete } from '../policy/completion.js'
import { findOpenDeployment } from '../policy/deployments.js'
import { findCandidate, findCurrentTask } from '../policy/current-task.js'

export type ReleaseVerdict =
  | { readonly state: 'done' | 'running' }
  | { readonly state: 'failed' | 'superseded'; readonly cause: DeploymentCause }

const done: ReleaseVerdict = { state: 'done' }
export const running: ReleaseVerdict = { state: 'running' }

/**
 * Decides whether a service works with its spec, from the verdicts of its tasks and the state of its update.
 * @param nowMs cluster time.
 * @param until the stage that all replicas must reach.
 */
export function judgeService(
  view: View,
  service: Service,
  nowMs: number,
  until: Stage = 'watched',
): ReleaseVerdict {
  if (service.isStopped) return hasYetToEnd(view, service) ? running : done
  // Deploying a cron job does not run it.
  if (service.cron !== undefined) return done

  const { state } = computeServiceState(view, service, nowMs)
  if (hasAutoRollback(view, service)) {
    // The release has failed, but the verdict waits for the end of the rollback.
    if (state === 'updating') return running
    return { state: 'failed', cause: explainFailure(view, service, nowMs) }
  }

  const stage = findStage(view, service, nowMs)
  if (state === 'paused' || stage === 'failed')
    return { state: 'failed', cause: explainFailure(view, service, nowMs) }
  if (stage === 'watched' && state !== 'updating' && state !== 'pending') return done
  // A caller that waits only for an earlier stage need not wait for the update's monitor period.
  if (until !== 'watched' && hasReached(view, service, until, nowMs)) return done
  return running
}

/** Explains why a service has failed. Prefers the cause that its update has recorded, because the task may be gone. */
export function explainFailure(view: View, service: Service, nowMs: number): DeploymentCause {
  const cause = service.updateStatus?.cause
  if (cause === undefined) return explainDownReplicas(view, service, nowMs)
  const hasRollbackFailed = isPaused(service) && hasAutoRollback(view, service)
  if (hasRollbackFailed) return { ...cause, text: `${cause.text}; its previous release fails too` }
  return cause
}

/** Explains why replicas are down: how the newest of their tasks ended, or else what the service waits for. */
function explainDownReplicas(view: View, service: Service, nowMs: number): DeploymentCause {
  const slots = listSlotStates(view, collectSlotFacts(view, service, nowMs))
  const endedTasks = slots.map(({ ended }) => ended).filter((task) => task !== undefined)
  const task = findNewestTask(endedTasks)
  if (task !== undefined && endedByItself(task)) return findTaskCause(view, service, task)
  return {
    kind: 'stalled',
    serviceName: service.spec.Name,
    text: computeServiceState(view, service, nowMs).reason,
  }
}

/** Whether an earlier failure keeps the service from converging, even if all its replicas run. */
function isBlockedByFailure(view: View, service: Service, nowMs: number): boolean {
  if (service.isStopped) return false
  if (isPaused(service) || hasAutoRollback(view, service)) return true
  if (service.waitsFor !== undefined && judgeMigrations(view, [service], nowMs).state === 'failed')
    return true
  const deployment = findOpenDeployment(view, getStackName(service))
  if (!deployment?.attempt.isHalted) return false
  return service.waitsFor !== undefined || mustComplete(view, service)
}

/**
 * Decides whether a stop, a start, a restart or a scaling has worked. If an earlier update of the service has failed,
 * any running replica counts, whether it runs the old or the new release.
 * @param nowMs cluster time.
 */
export function judgeReplicas(view: View, service: Service, nowMs: number): ReleaseVerdict {
  for (const tasks of listSlots(view, service)) {
    const failed = findFailedRestart(tasks)
    if (failed === undefined) continue
    const cause = findTaskCause(view, service, failed)
    return { state: 'failed', cause: { ...cause, text: `${cause.text}; the old task runs on` } }
  }

  const verdict = isBlockedByFailure(view, service, nowMs)
    ? judgeAnyRelease(view, service, nowMs)
    : judgeService(view, service, nowMs)
  if (verdict.state === 'done' && hasTasksLeftToStop(view, service, nowMs)) return running
  return verdict
}

/**
 * Decides whether the migrations of services that a user has started have failed. A start does not run them again, so
 * the replicas then run an older release than the deployed one.
 * @param nowMs cluster time.
 */
export function judgeMigrations(view: View, started: readonly Service[], nowMs: number): ReleaseVerdict {
  const needed = listRelatedServices(view, started, 'dependencies', ({ required }) => required)
  for (const service of [...started, ...needed]) {
    if (!mustComplete(view, service) || isOneOff(service.spec)) continue
    const verdict = judgeService(view, service, nowMs)
    if (verdict.state === 'failed') return verdict
  }
  return done
}

/** Whether the service still has surplus replicas, tasks that await their restart, or tasks that are stopping. */
function hasTasksLeftToStop(view: View, service: Service, nowMs: number): boolean {
  const facts = collectSlotFacts(view, service, nowMs)
  const replicas = service.spec.Mode?.Replicated?.Replicas ?? Infinity
  if (listSlotStates(view, facts).length > replicas) return true
  for (const task of view.tasks.by('service', service.id)) {
    if (task.requested?.restart && isLive(task)) return true
    if (blocksSuccessor(task, facts.nodeOf)) return true
  }
  return false
}

/**
 * Returns the failed replacement, if a user has restarted this slot and its old task still runs.
 * @param tasks all tasks of the slot.
 */
function findFailedRestart(tasks: readonly Task[]): Task | undefined {
  const current = findCurrentTask(tasks)
  if (!current?.requested?.restart || !runsAsDesired(current)) return undefined
  const candidate = findCandidate(tasks)
  // The replacement is on its first try, or runs by now.
  if (candidate?.restart === undefined || isRunning(candidate)) return undefined
  // The user has restarted the service again, so earlier failures no longer count.
  if (candidate.requested?.retry) return undefined
  return findNewestTask(tasks.filter((task) => isCandidate(task) && hasFailed(task)))
}

/** Decides whether enough replicas run and have passed the monitor period, whichever release they have. */
function judgeAnyRelease(view: View, service: Service, nowMs: number): ReleaseVerdict {
  const current = computeServiceState(view, service, nowMs)
  if (mustComplete(view, service)) return done
  if (current.running >= current.desired) {
    const isOnWatch = (tasks: readonly Task[]) =>
      tasks.some(
        (task) =>
          runsAsDesired(task) &&
          !isCandidate(task) &&
          !isHealthy(service, task, nowMs) &&
          !followsCompletedRun(tasks, task),
      )
    return listSlots(view, service).some(isOnWatch) ? running : done
  }
  const facts = collectSlotFacts(view, service, nowMs)
  // The new release may not start yet, and there is no earlier one.
  const hasNoRelease = service.waitsFor !== undefined && getReleases(service).good === undefined
  if (hasNoRelease || listSlots(view, service).some((tasks) => hasSlotFailed(tasks, facts))) {
    return { state: 'failed', cause: explainDownReplicas(view, service, nowMs) }
  }
  return running
}

/** Whether the service's spec comes from the automatic rollback of a failed update. */
export function hasAutoRollback(view: View, service: Service): boolean {
  return explainAutoRollback(view, service) !== undefined
}
