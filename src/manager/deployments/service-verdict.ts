import type { DeploymentCause, Stage } from '../../model/stacks/deployment.js'
import type { Service, Task } from '../../model/objects.js'
import { getStackName } from '../../model/stacks/stack.js'
import {
  endedByItself,
  hasFailed,
  isCandidate,
  isLive,
  isRunning,
  newestTask,
  runsAsDesired,
} from '../../model/tasks/task-predicates.js'
import { isPaused, isRollback, isUpdating } from '../../model/services/update-state.js'
import type { View } from '../../store/schema.js'
import { hasProvenRelease } from '../orchestrator/dirty.js'
import { blocksSuccessor } from '../orchestrator/slot.js'
import {
  hasYetToEnd,
  serviceState,
  listSlots,
  slotStates,
  whyUndone,
} from '../orchestrator/status/service-state.js'
import { causeOfTask } from '../orchestrator/status/cause.js'
import { slotFacts } from '../orchestrator/status/slot-state.js'
import { findStage, hasReached, hasSlotFailed } from '../orchestrator/status/stage.js'
import { mustComplete } from '../policy/completion.js'
import { openDeployment } from '../policy/deployments.js'
import { findCandidate, findCurrentTask } from '../policy/current-task.js'

export type ReleaseVerdict =
  | { readonly state: 'done' | 'running' }
  | { readonly state: 'failed' | 'superseded'; readonly cause: DeploymentCause }

const done: ReleaseVerdict = { state: 'done' }
export const running: ReleaseVerdict = { state: 'running' }

/**
 * Says whether a service works with its spec, by the verdicts of its tasks and the state of its update.
 * @param nowMs cluster time.
 * @param until how far the replicas must come. A rollback has worked before, so it only needs to serve.
 */
export function judgeService(
  view: View,
  service: Service,
  nowMs: number,
  until: Stage = isRollback(service) ? 'serving' : 'watched',
): ReleaseVerdict {
  if (service.isStopped) return hasYetToEnd(view, service) ? running : done
  // Deploying a cron job does not run it.
  if (service.cron !== undefined) return done
  const { state } = serviceState(view, service, nowMs)
  const isUndone = hasUndoneItself(view, service)
  if (isUndone && state === 'updating') return running
  const stage = findStage(view, service, nowMs)
  if (isUndone || state === 'paused' || stage === 'failed')
    return { state: 'failed', cause: whyFailed(view, service, nowMs) }
  if (stage === 'watched' && state !== 'updating' && state !== 'pending') return done
  return until !== 'watched' && hasReached(view, service, until, nowMs) ? done : running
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

/** Whether a failed release keeps the service from converging, whatever its replicas do. */
function isUnderFailedRelease(view: View, service: Service): boolean {
  if (service.isStopped) return false
  const { attempt } = openDeployment(view, getStackName(service)) ?? {}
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
  const [rejected] = listSlots(view, service).flatMap((tasks) => failedRestart(tasks) ?? [])
  if (rejected !== undefined) {
    const cause = causeOfTask(view, service, rejected)
    return { state: 'failed', cause: { ...cause, text: `${cause.text}; the old task runs on` } }
  }
  const hasNeverWorked =
    openDeployment(view, getStackName(service))?.attempt.state === 'failed' &&
    !hasProvenRelease(view, service)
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
  return hasSurplus || view.tasks.by('service', service.id).some(isEnding) ? running : verdict
}

/** Returns the failed candidate that keeps a user's restart of this slot from going on. */
function failedRestart(tasks: readonly Task[]): Task | undefined {
  const [current, candidate] = [findCurrentTask(tasks), findCandidate(tasks)]
  if (!current?.requested?.restart || !runsAsDesired(current)) return undefined
  // Another restart asks for a fresh candidate.
  if (candidate?.restart === undefined || candidate.requested?.retry || isRunning(candidate)) return undefined
  return newestTask(tasks.filter((task) => isCandidate(task) && hasFailed(task)))
}

function judgeAnyRelease(view: View, service: Service, nowMs: number): ReleaseVerdict {
  const current = serviceState(view, service, nowMs)
  if (current.running >= current.desired || mustComplete(view, service)) return done
  const facts = slotFacts(view, service, nowMs)
  const hasNoRelease = service.waitsFor !== undefined && service.good === undefined
  return hasNoRelease || listSlots(view, service).some((tasks) => hasSlotFailed(tasks, facts))
    ? { state: 'failed', cause: whyDown(view, service, nowMs) }
    : running
}

/** Whether the service's spec comes from the automatic rollback of a failed update. */
export function hasUndoneItself(view: View, service: Service): boolean {
  return whyUndone(view, service) !== undefined
}
