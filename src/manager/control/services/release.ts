// Computes what to store in a service when a user updates it or rolls it back.
// A release is a version of the spec that tasks run. A change that replaces no task, such as scaling, keeps the
// release. Docker stores only the previous spec. Skep also stores the last release that worked, and the others that
// replicas still run. So two bad updates in a row still roll back to a version that works.
import { isDeepStrictEqual } from 'node:util'
import type { Release, Service, Task, GoodRelease } from '../../../model/objects.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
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
  hasOnlyWaited,
  isUnfinished,
  findLastGoodRelease,
  listHeldReleases,
} from '../../orchestrator/update/good-release.js'
import { hasChanged, findRunningDeployment } from '../../policy/deployments.js'
import { findCurrentTask, getSlotRelease } from '../../policy/current-task.js'
import { isSameRelease } from '../../policy/same-spec.js'
import {
  isUnproven,
  type Releases,
  getReleases,
  onlyNewestRelease,
  setReleases,
} from '../../../model/services/releases.js'
import { isUnstable } from '../../orchestrator/restart-policy.js'

type LiveReleases = Omit<Releases, 'previous'>

/**
 * Returns the service's changes for an update. If the new spec keeps a release whose rollout is unfinished, that
 * rollout is not restarted.
 */
export function updateTo(tx: Tx, service: Service, next: Release): Patch<Service> {
  const isAmended = isSameRelease(next.spec, service.spec) && isUnfinished(tx, service, tx.clusterMs)
  if (isAmended) return amendUnfinishedRelease(tx, service, next)
  // A change of placement alone keeps the current update running, because the tasks that stay on their nodes have not
  // yet shown that their release works.
  const keepsUpdate =
    isUpdating(service) && !isGoingBack(tx, service) && changesOnlyPlacement(service.spec, next.spec)
  const good = findLastGoodRelease(tx, service, tx.clusterMs, !keepsUpdate)
  const live = planLiveReleases(tx, service, next, good)
  return {
    ...setReleases({ ...live, previous: choosePrevious(tx, service, next, { ...live, good }) }),
    ...(!keepsUpdate && { updateStatus: undefined }),
    // The service returns to the good release, which has met its dependencies before.
    ...(live.newest.specVersion === live.good?.specVersion && { waitsFor: undefined }),
  }
}

/**
 * Returns the releases that get tasks once `next` is the newest.
 * @param good the last release that has worked.
 */
function planLiveReleases(
  tx: Tx,
  service: Service,
  next: Release,
  good: GoodRelease | undefined,
): LiveReleases {
  if (good === undefined || !isSameRelease(next.spec, good.spec))
    return { newest: next, good, held: listHeldReleases(tx, service, good, next.specVersion) }
  // The service already runs the good release, so it needs no other to return to.
  if (good.specVersion === service.specVersion) return { newest: next, good: undefined, held: [] }
  return { newest: { ...next, specVersion: good.specVersion }, good, held: [] }
}

/** Returns the release to which a rollback of an update goes. */
function choosePrevious(
  tx: Tx,
  service: Service,
  next: Release,
  { good, held }: LiveReleases,
): Release | undefined {
  const { previous } = getReleases(service)
  const isNewRelease = !isSameRelease(next.spec, service.spec)
  // A failure of this update must not bring back the release that is being rolled back.
  if (isNewRelease && isGoingBack(tx, service)) return service
  if (previous !== undefined && awaitsDeployment(tx, service, isNewRelease))
    return applyScaling(previous, service, next)
  if (good !== undefined) return good
  // A failed release must not become the target, even if none has worked yet.
  const hasFailedUpdate = isPaused(service) && !isRollback(service)
  if (previous !== undefined && hasFailedUpdate) return previous
  // A rollback does not wait, so it would start this release without its migration.
  if (hasOnlyWaited(tx, service)) return held[0] ?? previous
  return held[0] ?? service
}

/**
 * Handles an update that keeps the current release while its rollout is unfinished. Such an update may scale the
 * service, change the registry login, or resume the rollout.
 */
function amendUnfinishedRelease(tx: Tx, service: Service, next: Release): Patch<Service> {
  const { spec } = next
  const good = findLastGoodRelease(tx, service, tx.clusterMs)
  const resumes = shouldResume(tx, service, spec)
  let { previous } = getReleases(service)
  // The rollback goes on as an update. If that fails, it must not return to the release that the user has undone.
  if (previous !== undefined && resumes && isRollback(service)) previous = good ?? service
  let patch: Patch<Service> = {
    spec,
    ...setReleases({ good: good && applyScaling(good, service, next) }),
    ...(previous && setReleases({ previous: applyScaling(previous, service, next) })),
  }
  if (isPaused(service)) {
    const isScaling = !resumes && changesMode(service, next)
    if (isScaling) replaceFailedReplicas(tx, service, good)
    patch = { ...patch, ...planScaledFlag(tx, service, isScaling) }
  }
  // A task that has yet to pull its image needs the new login.
  if (next.registryAuth !== service.registryAuth) {
    const held = listHeldReleases(tx, service, good, next.specVersion)
    patch = { ...patch, ...setReleases({ newest: next, held }), updateStatus: undefined }
  }
  if (resumes) patch = { ...patch, ...resumeUpdate(tx, service) }
  return patch
}

/** Whether a write resumes a failed update: the user asks for that, or the cause of the failure has passed. */
function shouldResume(tx: Tx, service: Service, spec: ServiceSpec): boolean {
  if (asksForRetry(service.spec, spec)) return isPaused(service) || isRollback(service)
  return hasFaultPassed(tx, service, tx.clusterMs)
}

function changesMode(service: Service, next: Release): boolean {
  return !isSameValue(next.spec.Mode ?? {}, service.spec.Mode)
}

/** Gives an earlier release the new number of replicas if the write scales the service, so that a rollback keeps it. */
function applyScaling<T extends Release>(earlier: T, service: Service, next: Release): T {
  if (!changesMode(service, next)) return earlier
  return { ...earlier, spec: { ...earlier.spec, Mode: next.spec.Mode ?? {} } }
}

function changesOnlyPlacement(before: ServiceSpec, after: ServiceSpec): boolean {
  const { Placement = {} } = before.TaskTemplate ?? {}
  const placed = (spec: ServiceSpec) => ({ ...spec, TaskTemplate: { ...spec.TaskTemplate, Placement } })
  return !isSameRelease(before, after) && isDeepStrictEqual(placed(before), placed(after))
}

/** Whether the service, or its stack, is on its way back to an earlier release. */
function isGoingBack(tx: Tx, service: Service): boolean {
  if (!isUpdating(service)) return false
  return isRollback(service) || findRunningDeployment(tx, getStackName(service))?.attempt.isRollback === true
}

/**
 * Gives the last good release to the replicas that fail with a newer one, because a user who scales asks for a number
 * of working replicas. Leaves them alone if the newer release may have changed the service's data.
 */
function replaceFailedReplicas(tx: Tx, service: Service, good: GoodRelease | undefined): void {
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
 * deployment that introduced it has not succeeded yet. If a new release replaces it, the current one counts as working,
 * unless the deployment has found that the service's site responds with errors.
 */
function awaitsDeployment(tx: Tx, service: Service, isReplaced: boolean): boolean {
  const { spec } = service
  const deployment = findRunningDeployment(tx, getStackName(service))
  if (deployment === undefined || !hasChanged(deployment, spec.Name)) return false
  const { cause } = deployment.attempt
  return !isReplaced || (cause?.kind === 'site' && cause.serviceName === spec.Name)
}

/** Returns the changes for a rollback that a user has asked for. As in Docker, a second one undoes it. */
export function rollBackTo(tx: Tx, service: Service, next: Release, message: string): Patch<Service> {
  const live = planLiveReleases(tx, service, next, findLastGoodRelease(tx, service, tx.clusterMs))
  // A second rollback undoes this one, unless another release is the last good one.
  const otherGood = live.good?.specVersion === live.newest.specVersion ? undefined : live.good
  const undone = hasOnlyWaited(tx, service) ? undefined : service
  return {
    ...setReleases({ ...live, previous: otherGood ?? undone }),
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
    ...onlyNewestRelease,
    updateStatus: undefined,
    waitsFor: undefined,
    isStopped: undefined,
  }
  if (computeServiceState(tx, service, tx.clusterMs).state !== 'complete')
    tx.update('services', service.id, { ...settled, isComplete: true })
  return true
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
  if (!isUnfinished(tx, service, tx.clusterMs)) return { ...onlyNewestRelease, updateStatus: undefined }
  for (const task of listSlots(tx, service).flatMap((tasks) => listFillingTasks(service, tasks))) {
    const { id, restart, specVersion } = task
    if (restart?.failedUpdate) tx.update('tasks', id, { restart: { ...restart, failedUpdate: false } })
    // An unhealthy task may keep running after the update has judged it as failed.
    const isStuck = isLive(task) ? task.verdict === 'failed' : hasFailed(task)
    if (specVersion === service.specVersion && isStuck) tx.update('tasks', id, { requested: { retry: true } })
  }
  return { updateStatus: { state: 'updating', startedAtMs: tx.nowMs, message: 'update in progress' } }
}
