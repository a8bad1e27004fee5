// Cancels a deployment's automatic rollback, and restores the new release (version of the spec) with a paused update.
// That is needed if the new release has changed the service's data, for example by migrating a database, so that the
// old release no longer works. See ../DESIGN.md.
import { fieldGroup } from '../../../model/field-group.js'
import type { Release, Service } from '../../../model/objects.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { isLive, isServing } from '../../../model/tasks/task-predicates.js'
import { isRollingBack } from '../../../model/services/update-state.js'
import { copyRelease, getReleases, setReleases } from '../../../model/services/releases.js'
import type { Tx, View } from '../../../store/store.js'
import { findChangedFiles } from '../../data/changed-files.js'
import { findOpenDeployment } from '../../policy/deployments.js'
import { keepRevision } from '../../releases/revisions.js'
import { hasNamedRelease } from '../../releases/deployed.js'
import { listReleases } from '../../releases/states.js'
import { listSlots } from '../status/service-state.js'
import { findObstacleToSpec } from './rollback-spec.js'
import { findCurrentTask } from '../../policy/current-task.js'

/**
 * Restores the new release after the old one has failed too. The new release may have migrated a database, and may
 * still recover.
 * @returns false if the new release cannot be restored.
 */
export function rollForwardAfterFailure(tx: Tx, service: Service): boolean {
  const undone = findUndoneRelease(tx, service)
  if (undone === undefined) return false
  rollForward(tx, service, undone, 'its previous release fails too, so the new one is back', true)
  return true
}

/**
 * Restores the new release if its tasks have changed the service's files while stopping, as Redis does when it saves.
 * Call it before a slot's next task starts.
 * @returns the updated service.
 */
export function rollForwardIfFilesChanged(tx: Tx, service: Service): Service {
  const undone = findUndoneRelease(tx, service)
  if (undone === undefined) return service
  const failed = { ...service, spec: undone.spec }
  if (undone.spec.UpdateConfig?.FailureAction === 'rollback') return service
  const changed = findChangedFiles(tx, failed, service.spec)
  if (changed === undefined) return service
  return rollForward(tx, service, undone, `not rolled back, because ${changed}`, false)
}

/** Returns the release that an unfinished automatic rollback replaces, unless a user has changed the service since. */
function findUndoneRelease(view: View, service: Service): Release | undefined {
  if (!isRollingBack(service)) return undefined
  const undone = listReleases(view, service)
    .slice(1)
    .find(({ state }) => state === 'failed')
  const deployment = findOpenDeployment(view, getStackName(service))
  if (undone === undefined || deployment === undefined) return undefined
  // An update by one of Docker's clients pauses, as in Docker.
  if (!hasNamedRelease(view, deployment, undone)) return undefined
  return findObstacleToSpec(view, service, undone.spec) === undefined ? undone : undefined
}

/**
 * Restores the release that the rollback has undone, and pauses its update. Slots in which the old release is serving
 * keep the old release.
 * @param why the explanation for users, which is appended to the cause of the failure.
 */
function rollForward(
  tx: Tx,
  service: Service,
  undone: Release,
  why: string,
  previousFails: boolean,
): Service {
  const { id, updateStatus } = service
  for (const tasks of listSlots(tx, service)) {
    const current = findCurrentTask(tasks)
    if (current === undefined || !isLive(current) || isServing(current)) continue
    if (current.specVersion === undone.specVersion) continue
    // This makes `planSlot` replace the task with one of the undone release.
    tx.update('tasks', current.id, { rollout: { returnsTo: undone.specVersion, wasToldToRun: undefined } })
  }
  const { cause, startedAtMs } = updateStatus ?? {}
  const untilMs =
    getReleases(service).good?.untilMs ??
    findOpenDeployment(tx, getStackName(service))?.attempt.startedAtMs ??
    tx.clusterMs
  keepRevision(tx, service, 'failure')
  return tx.update('services', id, {
    ...setReleases({
      newest: undone,
      good: { ...copyRelease(service), untilMs },
      held: [],
      previous: service,
    }),
    updateStatus: {
      state: 'paused',
      message: `update paused because the new release failed; ${why}`,
      ...fieldGroup({ startedAtMs }),
      ...(cause && { cause: { ...cause, text: `${cause.text}; ${why}` } }),
      ...(previousFails && { previousFails }),
    },
  })
}
