// Handles a failing update: counts its failed slots (replicas), and then rolls the service back or pauses the update. A
// release is one version of the service's spec.
import type { DeploymentCause } from '../../../model/stacks/deployment.js'
import { fieldGroup } from '../../../model/field-group.js'
import type { Release, Service, Task, UpdateStatus } from '../../../model/objects.js'
import { isSwitchedOff, getReleases, undoRelease } from '../../../model/services/releases.js'
import { getStackName } from '../../../model/stacks/stack.js'
import type { Patch } from '../../../store/action.js'
import type { Tx, View } from '../../../store/store.js'
import { isRollback, isRollingBack, isUpdating } from '../../../model/services/update-state.js'
import { findChangedFiles } from '../../data/changed-files.js'
import { mustComplete } from '../../policy/completion.js'
import { findOpenDeployment, findLastGoodDeployment } from '../../policy/deployments.js'
import { findCandidate } from '../../policy/current-task.js'
import { keepVariables } from '../../policy/keep-variables.js'
import { keepRevision } from '../../releases/revisions.js'
import { hasNamedRelease, findDeployedSpec } from '../../releases/deployed.js'
import { getReleaseState } from '../../releases/states.js'
import { hasCompletedBefore } from '../completion.js'
import { updateRules } from '../spec.js'
import { withLaterEdits } from './later-edits.js'
import { findIsolationObstacle, findSidecarObstacle, withoutClosedPorts } from './rollback-reach.js'
import { rollForwardAfterFailure } from './roll-forward.js'
import { findObstacleToSpec, findProtectionObstacle, withCommonAccessRules } from './rollback-spec.js'
import { listHeldReleases } from './good-release.js'
import { findTaskCause } from '../status/cause.js'
import { isLeftBehind } from '../status/stage.js'
import { listSlots } from '../status/service-state.js'
import { findNewestTask, isDead } from '../../../model/tasks/task-predicates.js'

/** Whether a failed slot counts against the newest release. Outside of an update, that only serves to roll it back. */
export function countsFailures(view: View, service: Service): boolean {
  return getReleaseState(view, service) === 'trial' && (isUpdating(service) || mayRollBack(view, service))
}

/** Whether a failure now would roll the service back. False if its update has already failed. */
export function mayRollBack(view: View, service: Service): boolean {
  if (isRollback(service) || service.isStopped || getReleaseState(view, service) === 'failed') return false
  return getReleases(service).previous !== undefined && rollsBack(view, service)
}

/**
 * Counts a failed slot, and fails the update after too many. The count is stored, so it survives a leader change.
 * Behaviour: moby/swarmkit manager/orchestrator/update/updater.go.
 */
export function countFailedSlot(tx: Tx, service: Service, task: Task): void {
  const { failureAction, maxFailureRatio } = updateRules(service)
  const status = service.updateStatus
  const slots = status?.rollout?.slots ?? 1
  const failures = (status?.rollout?.failures ?? 0) + 1
  let counted = service
  if (status !== undefined) {
    counted = tx.update('services', service.id, { updateStatus: { ...status, rollout: { slots, failures } } })
  }
  if (failureAction === 'continue' || failures / slots <= maxFailureRatio) return
  failUpdate(tx, counted, findTaskCause(tx, service, task), {
    reason: `due to failure or early termination of task ${task.id}`,
    plainReason: 'because a new task failed',
  })
}

/**
 * Pauses an update that has just completed, if a slot runs its earlier release because the engine could not start its
 * new task. Docker would keep restarting that task. Here, a further try may stop a task that serves.
 */
export function pauseIfLeftBehind(tx: Tx, service: Service): Service {
  if (isRollback(service)) return service
  const isNew = ({ specVersion }: Task) => specVersion === service.specVersion
  // With start-first, the old task has never stopped, and the slot still has a candidate.
  const cannotStart = (tasks: readonly Task[]) =>
    findCandidate(tasks) !== undefined && tasks.some((task) => isNew(task) && task.status.failure === 'start')
  const slot = listSlots(tx, service).find((tasks) => isLeftBehind(service, tasks) || cannotStart(tasks))
  const task = findNewestTask(slot?.filter((one) => isNew(one) && isDead(one)) ?? [])
  if (task === undefined) return service
  const texts = {
    reason: `because task ${task.id} could not start, and its replica runs the previous spec`,
    plainReason: 'because a new task could not start, and its replica runs the previous spec',
  }
  const cause = findTaskCause(tx, service, task)
  return tx.update('services', service.id, pause(service, texts, { state: 'paused', cause }))
}

interface FailureTexts extends Pick<UpdateStatus, 'rollbackReason' | 'stalledBy'> {
  /** The end of the status message, such as `due to failure of task x`. */
  readonly reason: string
  /** A simpler wording of `reason` for Skep's own status. Docker's API shows `reason`. */
  readonly plainReason?: string
}

/** Rolls a failed release back, or else pauses its update. Every automatic rollback comes from here. */
export function failUpdate(tx: Tx, service: Service, cause: DeploymentCause, texts: FailureTexts): void {
  if (rollForwardAfterFailure(tx, service)) return
  const patch = planFailure(tx, service, cause, texts)
  if (patch.spec !== undefined) keepRevision(tx, service, 'failure')
  tx.update('services', service.id, patch)
}

/** Returns the changes of `failUpdate`, without writing them. */
export function planFailure(
  view: View,
  service: Service,
  cause: DeploymentCause,
  texts: FailureTexts,
): Patch<Service> {
  // The rollback itself has failed.
  if (isRollingBack(service)) {
    const noun = updateRules(service).failureAction === 'rollback' ? 'rollback' : 'update'
    // The user needs to know why the release failed in the first place.
    const firstCause = service.updateStatus?.cause ?? cause
    return pause(service, texts, { state: 'rollback_paused', noun, cause: firstCause })
  }

  const { previous } = getReleases(service)
  if (previous === undefined || !rollsBack(view, service))
    return pause(service, texts, { state: 'paused', cause })

  const edited = withoutClosedPorts(service.spec, withLaterEdits(view, service, previous.spec))
  const obstacle = findObstacleToRollback(view, service, edited)
  if (obstacle !== undefined) {
    const ending = `; not rolled back, because ${obstacle}`
    return pause(service, texts, { state: 'paused', cause: { ...cause, text: cause.text + ending }, ending })
  }
  const { reason, rollbackReason } = texts
  // A stored value may have caused the failure. Only the old values have worked with the old release.
  const restored = keepVariables(view, edited).names
  const ending = restored.length === 0 ? '' : describeRestored(restored)
  const why = {
    cause: { ...cause, text: cause.text + ending },
    message: `update rolled back ${reason}${ending}`,
    ...fieldGroup({ rollbackReason }),
  }
  const spec = withCommonAccessRules(view, service.spec, edited)
  // A spec that keeps later edits or access rules is a new release. Adding 1 is safe: the next update's version is a
  // later Raft log index, so the two cannot collide.
  const target =
    spec === previous.spec ? previous : { ...previous, spec, specVersion: service.specVersion + 1 }
  return rollback(view, service, target, why)
}

function describeRestored(names: readonly string[]): string {
  return `; the rollback has restored the earlier value of ${names.join(', ')}, but the next deployment takes the stored one`
}

interface Pause {
  readonly state: 'paused' | 'rollback_paused'
  readonly cause: DeploymentCause
  /** The first word of the status message. */
  readonly noun?: 'update' | 'rollback'
  /** Follows the reason in the status message. */
  readonly ending?: string
}

function pause(
  service: Service,
  { reason, plainReason, stalledBy }: FailureTexts,
  { state, cause, noun = 'update', ending = '' }: Pause,
): Patch<Service> {
  // If the update had already completed, it no longer counts as completed.
  const { completedAtMs: _completedAtMs, ...status } = service.updateStatus ?? {}
  const message = `${noun} paused ${reason}${ending}`
  const plainMessage = plainReason && `${noun} paused ${plainReason}${ending}`
  return { updateStatus: { ...status, ...fieldGroup({ plainMessage, stalledBy }), state, message, cause } }
}

/**
 * Whether a failed update rolls back to the previous spec. Without a `failure_action`, an update rolls back only if it
 * is part of a deployment and the service has worked before. Updates by Docker's clients pause, as in Docker.
 */
function rollsBack(view: View, service: Service): boolean {
  if (updateRules(service).failureAction === 'rollback') return true
  if (service.compose?.rollsBack !== true || mustComplete(view, service)) return false
  const deployment = findOpenDeployment(view, getStackName(service))
  if (deployment === undefined || !hasNamedRelease(view, deployment, service)) return false
  if (getReleases(service).good !== undefined) return true
  return findDeployedSpec(findLastGoodDeployment(view, deployment), service.spec.Name) !== undefined
}

/** Explains why an automatic rollback to `previous` would do harm or cannot work. Undefined if it is safe. */
function findObstacleToRollback(view: View, service: Service, previous: Service['spec']): string | undefined {
  const changed = findChangedFiles(view, service, previous)
  if (changed !== undefined && updateRules(service).failureAction !== 'rollback') return changed
  if (hasCompletedBefore(view, { ...service, spec: previous })) return 'the previous spec has done its work'
  if (findProtectionObstacle(view, service.spec, previous))
    return "that would remove the site's new protection"
  return (
    findSidecarObstacle(service.spec, previous) ??
    findIsolationObstacle(view, service.spec, previous) ??
    findObstacleToSpec(view, service, withCommonAccessRules(view, service.spec, previous))
  )
}

function rollback(
  view: View,
  service: Service,
  target: Release,
  why: Pick<UpdateStatus, 'message' | 'rollbackReason' | 'cause'>,
): Patch<Service> {
  const { startedAtMs } = service.updateStatus ?? {}
  const { good, held } = getReleases(service)
  // The target may never have worked. Each slot then keeps the release that it runs, until its candidate is prepared.
  const slotsKeepReleases = good === undefined && !service.wasStopped
  const stillHeld = slotsKeepReleases ? listHeldReleases(view, service, good, target.specVersion) : held
  // If the failed update started a stopped service, stop the service again.
  const stopsAgain = service.wasStopped && !isSwitchedOff(target)
  return {
    ...undoRelease(service, target, stillHeld),
    ...(stopsAgain && { isStopped: true, outage: undefined }),
    wasStopped: undefined,
    updateStatus: {
      state: 'rollback_started',
      ...fieldGroup({ startedAtMs }),
      ...why,
    },
  }
}
