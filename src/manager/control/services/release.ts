// Computes what to store in a service when a user updates it or rolls it back.
// A release is a version of the spec that tasks run. A change that replaces no task, such as scaling, keeps the
// release. Docker stores only `previousSpec`. Skep also stores `good`, the last release that worked, and
// `slotReleases`, the other releases that replicas still run. So two bad updates in a row still roll back to a version
// that works.
import { isDeepStrictEqual } from 'node:util'
import type { Release, Service, Task } from '../../../model/objects.js'
import type { ServiceSpec, WithName } from '../../../model/spec/index.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { hasFailed, isLive, isServing } from '../../../model/tasks/task-predicates.js'
import { isPaused, isRollback, isUpdating } from '../../../model/services/update-state.js'
import type { Patch } from '../../../store/action.js'
import type { Tx } from '../../../store/store.js'
import { hasCompletedBefore } from '../../orchestrator/completion.js'
import { isSameValue } from '../../policy/equal.js'
import { listFillingTasks } from '../../orchestrator/slot.js'
import { computeServiceState, listSlots } from '../../orchestrator/status/service-state.js'
import {
  hasFaultPassed,
  findSlotReleases,
  isUnfinished,
  findLastGoodRelease,
} from '../../orchestrator/update/good-release.js'
import { hasChanged, findRunningDeployment } from '../../policy/deployments.js'
import { findCurrentTask, getSlotRelease } from '../../policy/current-task.js'
import { isSameRelease } from '../../policy/same-spec.js'
import { isUnproven } from '../../../model/services/releases.js'
import { isUnstable } from '../../orchestrator/restart-policy.js'

/** The release that a write gives a service. */
type Written = Pick<Release, 'spec' | 'specVersion'> & { readonly registryAuth: string | undefined }

/**
 * Returns the service's changes for an update. If the new spec keeps a release whose rollout is unfinished, that
 * rollout is not restarted.
 */
export function updateTo(tx: Tx, service: Service, next: Written): Patch<Service> {
  // A change of placement alone keeps the current update running, because the tasks that stay on their nodes have not
  // yet shown that their release works.
  if (isUpdating(service) && !isRollingBack(tx, service) && changesOnlyPlacement(service.spec, next.spec))
    return switchTo(tx, service, next, findLastGoodRelease(tx, service, tx.clusterMs))
  if (isSameRelease(next.spec, service.spec) && isUnfinished(tx, service, tx.clusterMs))
    return amendUnfinishedRelease(tx, service, next)
  return beginUpdate(tx, service, next)
}

function beginUpdate(tx: Tx, service: Service, next: Written): Patch<Service> {
  const { previousSpec, previousSpecVersion, previousRegistryAuth } = service
  const good = findLastGoodRelease(tx, service, tx.clusterMs, true)
  const patch: Patch<Service> = { ...switchTo(tx, service, next, good), updateStatus: undefined }
  // A rollback is in progress. Make its target the previous spec, so that a failure of this update does not bring back
  // the release that is being rolled back.
  if (!isSameRelease(next.spec, service.spec) && isRollingBack(tx, service))
    return { ...patch, ...keepAsPrevious(service) }
  // The current release is not known to work yet, so a rollback still goes to the one before it.
  if (previousSpec !== undefined && isOnTrial(tx, service, next.spec)) {
    const scaled = applyScaling(previousSpec, service, next)
    return { ...patch, previousSpec: scaled, previousSpecVersion, previousRegistryAuth }
  }
  return patch
}

/**
 * Handles an update that keeps the current release while its rollout is unfinished. Such an update may scale the
 * service, change the registry login, or resume the rollout.
 */
function amendUnfinishedRelease(tx: Tx, service: Service, next: Written): Patch<Service> {
  const { spec } = next
  const good = findLastGoodRelease(tx, service, tx.clusterMs)
  const resumes = shouldResume(tx, service, spec)
  let patch: Patch<Service> = {
    spec,
    good: good && { ...good, spec: applyScaling(good.spec, service, next) },
    previousSpec: service.previousSpec && applyScaling(service.previousSpec, service, next),
  }
  if (isPaused(service)) {
    const isScaling = !resumes && changesMode(service, next)
    if (isScaling) replaceFailedReplicas(tx, service, good)
    patch = { ...patch, ...planScaledFlag(tx, service, isScaling) }
  }
  // A task that has yet to pull its image needs the new login.
  if (next.registryAuth !== service.registryAuth) {
    const slotReleases = findSlotReleases(tx, service, good, next.specVersion)
    patch = { ...patch, ...next, slotReleases, updateStatus: undefined }
  }
  // The rollback goes on as an update. If that fails, it must not return to the release that the user has undone.
  if (resumes && isRollback(service) && service.previousSpec !== undefined)
    patch = { ...patch, ...keepAsPrevious(patch.good ?? { ...service, spec }) }
  if (resumes) patch = { ...patch, ...resumeUpdate(tx, service) }
  return patch
}

/** Whether a write resumes a failed update: the user asks for that, or the cause of the failure has passed. */
function shouldResume(tx: Tx, service: Service, spec: ServiceSpec): boolean {
  if (asksForRetry(service.spec, spec)) return isPaused(service) || isRollback(service)
  return hasFaultPassed(tx, service, tx.clusterMs)
}

function changesMode(service: Service, next: Written): boolean {
  return !isSameValue(next.spec.Mode ?? {}, service.spec.Mode)
}

/** Gives an earlier spec the new number of replicas if the write scales the service, so that a rollback keeps it. */
function applyScaling(
  earlier: WithName<ServiceSpec>,
  service: Service,
  next: Written,
): WithName<ServiceSpec> {
  if (!changesMode(service, next)) return earlier
  return { ...earlier, Mode: next.spec.Mode ?? {} }
}

function changesOnlyPlacement(before: ServiceSpec, after: ServiceSpec): boolean {
  const { Placement = {} } = before.TaskTemplate ?? {}
  const placed = (spec: ServiceSpec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, Placement } })
  return !isSameRelease(before, after) && isDeepStrictEqual(placed(before), placed(after))
}

/** Whether the service, or its stack, is on its way back to an earlier release. */
function isRollingBack(tx: Tx, service: Service): boolean {
  if (!isUpdating(service)) return false
  return isRollback(service) || findRunningDeployment(tx, getStackName(service))?.attempt.isRollback === true
}

/**
 * Gives the last good release to the replicas that fail with a newer one, because a user who scales asks for a number
 * of working replicas. Leaves them alone if the newer release may have changed the service's data.
 */
function replaceFailedReplicas(tx: Tx, service: Service, good: Service['good']): void {
  if (good === undefined || good.versionOnData !== undefined || good.specVersion === service.specVersion)
    return
  for (const slot of listSlots(tx, service)) {
    const task = findCurrentTask(slot)
    if (task === undefined || !isUnproven(service, task)) continue
    const isFailing = hasFailed(task) || task.verdict === 'failed' || isUnstable(task, tx.clusterMs)
    if (isFailing) tx.update('tasks', task.id, { requested: { retry: true, fallBack: true } })
  }
}

/**
 * For a write that leaves an update paused: sets `updateStatus.isScaled` if the write scales the service and every
 * replica has a release that can run. Otherwise clears it.
 */
function planScaledFlag(tx: Tx, service: Service, isScaling: boolean): Patch<Service> {
  if (service.updateStatus === undefined) return {}
  const { isScaled: _before, ...status } = service.updateStatus
  const canRun = (task: Task | undefined) =>
    getSlotRelease(service, task) !== service ||
    (task !== undefined && isServing(task) && !isUnstable(task, tx.clusterMs))
  if (!isScaling) return { updateStatus: status }
  // `undefined` stands for an added slot, which has no current task.
  const currentTasks = [undefined, ...listSlots(tx, service).map(findCurrentTask)]
  if (!currentTasks.every(canRun)) return { updateStatus: status }
  return { updateStatus: { ...status, isScaled: true } }
}

/**
 * Whether the current release must not become the rollback target although its tasks are stable, because the stack
 * deployment that introduced it has not succeeded yet. If `next` is a new release, the current one counts as working,
 * unless the deployment has found that the service's site responds with errors.
 */
function isOnTrial(tx: Tx, service: Service, next: ServiceSpec): boolean {
  const { spec } = service
  const deployment = findRunningDeployment(tx, getStackName(service))
  if (deployment === undefined || !hasChanged(deployment, spec.Name)) return false
  const { cause } = deployment.attempt
  return isSameRelease(next, spec) || (cause?.kind === 'site' && cause.serviceName === spec.Name)
}

/** Returns the changes for a rollback that a user has asked for. As in Docker, a second one undoes it. */
export function rollBackTo(tx: Tx, service: Service, next: Written, message: string): Patch<Service> {
  let patch = switchTo(tx, service, next, findLastGoodRelease(tx, service, tx.clusterMs))
  // A second rollback undoes this one, unless another release is the last good one.
  const hasOtherGoodRelease = patch.good !== undefined && patch.good.specVersion !== patch.specVersion
  if (!hasOtherGoodRelease) patch = { ...patch, ...keepAsPrevious(service) }
  return {
    ...patch,
    updateStatus: { state: 'rollback_started', startedAtMs: tx.nowMs, message },
    // `depends_on` delays only stack deployments, so a rollback does not wait.
    waitsFor: undefined,
  }
}

/**
 * After a rollback, marks a job as complete if the restored release has already completed once, so that it does not run
 * again. An old migration tool, such as Alembic, would fail on a schema that is newer than its migrations.
 * @returns false if the service's release has not completed before.
 */
export function keepComplete(tx: Tx, service: Service): boolean {
  if (!hasCompletedBefore(tx, service)) return false
  const settled = {
    good: undefined,
    slotReleases: undefined,
    updateStatus: undefined,
    waitsFor: undefined,
    isStopped: undefined,
  }
  if (computeServiceState(tx, service, tx.clusterMs).state !== 'complete')
    tx.update('services', service.id, { ...settled, isComplete: true })
  return true
}

/**
 * Returns the changes that make `next` the service's release.
 * @param good the last release that has worked.
 */
function switchTo(tx: Tx, service: Service, next: Written, good: Service['good']): Patch<Service> {
  if (good !== undefined && isSameRelease(next.spec, good.spec)) {
    const patch = { ...next, slotReleases: undefined, ...keepAsPrevious(good) }
    // The service already runs the good release, so it needs no other to return to.
    if (good.specVersion === service.specVersion) return { ...patch, good: undefined }
    // The service returns to the good release, which has met its dependencies before.
    return { ...patch, good, specVersion: good.specVersion, waitsFor: undefined }
  }

  const slotReleases = findSlotReleases(tx, service, good, next.specVersion)
  const patch = { ...next, good, slotReleases }
  // A failed release must not become the target of a rollback, even if none has worked yet.
  const isFailedRelease = isPaused(service) && !isRollback(service)
  if (good === undefined && isFailedRelease && service.previousSpec !== undefined) return patch
  return { ...patch, ...keepAsPrevious(good ?? slotReleases?.[0] ?? service) }
}

function keepAsPrevious({ spec, specVersion, registryAuth }: Release): Patch<Service> {
  return { previousSpec: spec, previousSpecVersion: specVersion, previousRegistryAuth: registryAuth }
}

/**
 * Whether an update that keeps the task spec should resume a failed rollout. It should if it repeats the spec, or
 * changes the update settings or `skep.*` labels.
 */
function asksForRetry(before: ServiceSpec, after: ServiceSpec): boolean {
  const pickSettings = ({ UpdateConfig, RollbackConfig, Labels = {} }: ServiceSpec) => ({
    UpdateConfig,
    RollbackConfig,
    Labels: Object.fromEntries(Object.entries(Labels).filter(([name]) => name.startsWith('skep.'))),
  })
  const isRepeated = isSameValue(before.Mode, after.Mode) && isSameValue(before.Labels, after.Labels)
  return isRepeated || !isSameValue(pickSettings(before), pickSettings(after))
}

/** Resumes a paused update, and retries its failed slots. @returns the service's changes. */
export function resumeUpdate(tx: Tx, service: Service): Patch<Service> {
  if (!isUnfinished(tx, service, tx.clusterMs))
    return { good: undefined, slotReleases: undefined, updateStatus: undefined }
  for (const task of listSlots(tx, service).flatMap((tasks) => listFillingTasks(service, tasks))) {
    const { id, restart, specVersion } = task
    if (restart?.failedUpdate) tx.update('tasks', id, { restart: { ...restart, failedUpdate: false } })
    // An unhealthy task may keep running after the update has judged it as failed.
    const isStuck = isLive(task) ? task.verdict === 'failed' : hasFailed(task)
    if (specVersion === service.specVersion && isStuck) tx.update('tasks', id, { requested: { retry: true } })
  }
  return { updateStatus: { state: 'updating', startedAtMs: tx.nowMs, message: 'update in progress' } }
}
