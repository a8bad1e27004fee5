import { confinedLabel } from '../../../model/access.js'
import type { Service, Task, UpdateStatus } from '../../../model/objects.js'
import { isInProtectedStart } from '../../../model/protected-start.js'
import { isSwitchedOff } from '../../../model/releases.js'
import type { ServiceSpec, WithName } from '../../../model/spec/index.js'
import { stackOf } from '../../../model/stack.js'
import { isAssigned, isDead, isLive, isServing, mustListen } from '../../../model/task-predicates.js'
import type { Patch } from '../../../store/action.js'
import { referencesOf } from '../../../store/index-keys.js'
import type { View } from '../../../store/schema.js'
import { TaskState } from '../../../model/task-state.js'
import {
  isJudgedByTraffic,
  isPaused,
  isRollback,
  isRollingBack,
  isUpdating,
} from '../../../model/update-state.js'
import { findChangedFiles } from '../../data/changed-files.js'
import { obstacleToDeployer } from '../../deployer-rules/stored-intent.js'
import { mustComplete } from '../../policy/completion.js'
import { openDeployment, rollbackTarget } from '../../policy/deployments.js'
import { hasCompletedBefore } from '../completion.js'
import { relatedServices } from '../dependencies/related.js'
import { hasNamedRelease } from '../dirty.js'
import { hasEndedRound } from '../restart-policy.js'
import { updateRules } from '../spec.js'
import { withLaterEdits } from './later-edits.js'
import { protectionObstacle, removedNetwork, withCommonGuards } from './rollback-spec.js'
import { causeOfTask } from '../status/cause.js'
import { extraWatchMs } from '../status/stability.js'

/**
 * Whether an ended task counts as a failure of the current update. It does if it has the new spec and ended within the
 * `UpdateConfig.Monitor` period, unless the cluster stopped it or its node was removed. Each slot counts at most once.
 * Docker watches only the first new task in a slot, whereas we watch its restarts too.
 * @param ranMs how long the task was RUNNING. If unknown, the task is assumed to have ended within the period.
 */
export function isUpdateFailure(service: Service, task: Task, ranMs: number | undefined): boolean {
  if (!isUpdating(service) || task.specVersion !== service.specVersion) return false
  if (!isDead(task) || !isLive(task)) return false
  if (task.status.state === TaskState.Orphaned || task.restart?.failedUpdate === true) return false
  // Docker's swarm counts a worker's round as a failure, but Compose does not.
  if (task.origin?.fromCompose === true && !mustListen(task) && hasEndedRound(task, ranMs)) return false
  // Docker counts a container lost in a reboot as an update failure. With a canary, the error rate decides instead.
  if (task.status.failure === 'lost' && isJudgedByTraffic(service)) return false
  return ranMs === undefined || ranMs < updateRules(service).monitorMs + extraWatchMs(service, task)
}

/**
 * Whether a task of a deployment has ended through no fault of its release: in a reboot, or while a dependency starts.
 * Docker counts both, but by default it only pauses. If the crashes go on, the deployment's verdict undoes the release.
 * `deployments/undo.test.ts` has both cases.
 */
export function isExcused(view: View, service: Service, { status }: Task): boolean {
  if (service.compose?.rollsBack !== true || status.state !== TaskState.Failed) return false
  if (!isRollback(service) && !rollsBack(view, service)) return false
  const isStarting = ({ id }: Service) => {
    const live = view.tasks.by('service', id).filter(isLive)
    return !live.some(isServing) && live.some((task) => isAssigned(task) && !task.restart?.quickFailures)
  }
  return status.failure === 'lost' || relatedServices(view, [service], 'dependencies').some(isStarting)
}

/**
 * Counts a failed task against its service's update, and pauses or rolls back the update after too many failures. The
 * count is stored in the service, so it survives a leader change.
 * Behaviour: moby/swarmkit manager/orchestrator/update/updater.go.
 */
export function afterUpdateFailure(view: View, service: Service, task: Task): Patch<Service> {
  const status = service.updateStatus
  if (status === undefined) return {}
  const { failureAction, maxFailureRatio } = updateRules(service)
  const slots = status.rollout?.slots ?? 1
  const failures = (status.rollout?.failures ?? 0) + 1
  const counted: UpdateStatus = { ...status, rollout: { slots, failures } }
  if (failureAction === 'continue' || failures / slots <= maxFailureRatio) return { updateStatus: counted }
  // If an automatic rollback fails too, the cause stays that of the release.
  const failed = { cause: causeOfTask(view, service, task), ...counted }
  const stop = (reason: string) => stopUpdate(view, service, failed, reason)
  const dockers = stop(`due to failure or early termination of task ${task.id}`)
  const plainMessage = stop('because a new task failed').updateStatus.message
  return isPaused(dockers) ? { updateStatus: { ...dockers.updateStatus, plainMessage } } : dockers
}

type Stopped = Patch<Service> & { readonly updateStatus: UpdateStatus }

/**
 * Pauses or rolls back a failed update, depending on its failure action. A rollback that fails is always paused.
 * So is an update whose rollback meets an `obstacleToRollback`.
 * @param reason the end of the status message, such as `due to failure of task x`.
 * @param kept extra fields to store in `updateStatus` on rollback. They remain after the rollback has completed.
 */
export function stopUpdate(
  view: View,
  service: Service,
  status: UpdateStatus,
  reason: string,
  kept: Pick<UpdateStatus, 'rollbackReason'> = {},
): Stopped {
  if (isRollingBack(service)) {
    const message = `${updateRules(service).failureAction === 'rollback' ? 'rollback' : 'update'} paused ${reason}`
    return { updateStatus: { ...status, state: 'rollback_paused', message } }
  }
  if (rollsBack(view, service) && service.previousSpec !== undefined) {
    const previous = withLaterEdits(view, service, service.previousSpec)
    const spec = withCommonGuards(view, service.spec, previous)
    const obstacle = obstacleToRollback(view, service, previous)
    const { cause } = status
    if (obstacle === undefined)
      return rollback(service, spec, {
        ...kept,
        ...(cause && { cause }),
        message: `update rolled back ${reason}`,
      })
    const stays = `; not rolled back, because ${obstacle}`
    const explained = cause && { cause: { ...cause, text: cause.text + stays } }
    return {
      updateStatus: { ...status, ...explained, state: 'paused', message: `update paused ${reason}${stays}` },
    }
  }
  return { updateStatus: { ...status, state: 'paused', message: `update paused ${reason}` } }
}

/**
 * Whether a failed update returns to the previous spec. Without a `failure_action`, it does if it belongs to a
 * deployment, and the service has worked before. Updates by Docker's clients pause, as in Docker.
 */
export function rollsBack(view: View, service: Service): boolean {
  if (updateRules(service).failureAction === 'rollback') return true
  if (service.compose?.rollsBack !== true || mustComplete(view, service)) return false
  const deployment = openDeployment(view, stackOf(service))
  if (deployment === undefined || !hasNamedRelease(view, deployment, service)) return false
  const { services = [] } = rollbackTarget(view, deployment) ?? {}
  return service.good !== undefined || services.some(({ Name }) => Name === service.spec.Name)
}

function obstacleToRollback(view: View, service: Service, previous: Service['spec']): string | undefined {
  // A program upgrades its data before it opens the port for its clients.
  const mayBeUpgrading = (task: Task) =>
    task.specVersion === service.specVersion && isInProtectedStart(task) && task.status.mainPort === undefined
  if (view.tasks.by('service', service.id).some(mayBeUpgrading)) return 'a new task is still starting'
  const changed = findChangedFiles(view, service, previous)
  if (changed !== undefined && updateRules(service).failureAction !== 'rollback') return changed
  if (hasCompletedBefore(view, { ...service, spec: previous })) return 'the previous spec has done its work'
  if (protectionObstacle(view, service.spec, previous)) return "that would remove the site's new protection"
  if (removedNetwork(view, previous)) return 'a network of the previous spec was removed'
  const removed = (['secret', 'config'] as const).find((kind) =>
    referencesOf[kind](previous).some((id) => view[`${kind}s`].get(id) === undefined),
  )
  if (removed !== undefined) return `a ${removed} of the previous spec was removed`
  const isDeployers = service.spec.Labels?.[confinedLabel] !== undefined
  return isDeployers
    ? obstacleToDeployer(view, service.spec, withCommonGuards(view, service.spec, previous))
    : undefined
}

/** Restores the previous spec and clears `previousSpec`, so that an automatic rollback cannot itself be rolled back. */
function rollback(
  service: Service,
  spec: WithName<ServiceSpec>,
  why: Pick<UpdateStatus, 'message' | 'rollbackReason' | 'cause'>,
): Stopped {
  const { startedAtMs } = service.updateStatus ?? {}
  return {
    spec,
    // A spec that keeps later edits or access controls needs a new version. This one cannot collide with the next
    // update's, which is a later log index.
    specVersion:
      spec === service.previousSpec
        ? (service.previousSpecVersion ?? service.specVersion)
        : service.specVersion + 1,
    registryAuth: service.previousRegistryAuth,
    ...(service.wasStopped && !isSwitchedOff({ spec }) && { isStopped: true, outage: undefined }),
    wasStopped: undefined,
    previousSpec: undefined,
    previousSpecVersion: undefined,
    previousRegistryAuth: undefined,
    updateStatus: {
      state: 'rollback_started',
      ...(startedAtMs === undefined ? {} : { startedAtMs }),
      ...why,
    },
  }
}
