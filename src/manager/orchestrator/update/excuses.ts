// Decides whether a crash during a deployment is excused, because another task of the stack was still starting.
import { createdClusterMs, type Service, type Task } from '../../../model/objects.js'
import { isOneOff } from '../../../model/services/one-off.js'
import { getStackName } from '../../../model/stacks/stack.js'
import {
  hasHealthCheck,
  isActiveTask,
  isCandidate,
  isServing,
  standsBy,
  isUndecided,
} from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import { slotKey } from '../../../store/index-keys.js'
import type { View } from '../../../store/schema.js'
import { mustComplete } from '../../policy/completion.js'
import { hasChanged, findOpenDeployment } from '../../policy/deployments.js'
import { findOwnerService } from '../../policy/sidecars.js'
import { listRelatedServices } from '../dependencies/related.js'
import { followsCompletedRun, shouldRestart } from '../restart-policy.js'
import { statusTimeMs } from '../spec.js'

/** For how long a new service that has not opened its port counts as still starting. */
const slowPortMs = 60_000

/**
 * Whether a crash does not count, because another task of the stack was still starting. For example, an application
 * exits until its database accepts connections.
 */
export function isExcused(view: View, service: Service, task: Task): boolean {
  const { state, failure } = task.status
  const hasCrashed = state === TaskState.Failed && failure !== 'start'
  if (!hasCrashed || !shouldRestart(task)) return false
  return isAnotherStarting(view, service, statusTimeMs(task))
}

/**
 * Whether a task that the service may need is on its first start. Many applications crash until another service is up,
 * often without `depends_on`, or while another replica migrates their database.
 * @param nowMs cluster time.
 */
function isAnotherStarting(view: View, service: Service, nowMs: number): boolean {
  const stack = getStackName(service)
  const deployment = findOpenDeployment(view, stack)
  const dependencies = listRelatedServices(view, [service], 'dependencies')
  const dependents = listRelatedServices(view, [service], 'dependents')
  const networkOwner = findOwnerService(view, service.spec.Labels)

  for (const other of view.services.by('stack', stack)) {
    // Skip the service's dependents, because they may be slow to start only because this service is down.
    if (dependents.includes(other)) continue
    if (other.cron !== undefined || isOneOff(other.spec)) continue

    const isUnchanged = deployment !== undefined && !hasChanged(deployment, other.spec.Name)
    for (const task of view.tasks.by('service', other.id)) {
      // A task that has been stuck since an earlier deployment must not excuse the crashes of all later ones.
      if (isUnchanged && createdClusterMs(task) < deployment.attempt.startedAtMs) continue
      // A network owner may never serve, because only this service opens its ports.
      if (other === networkOwner && (hasHealthCheck(task) || nowMs - statusTimeMs(task) >= slowPortMs))
        continue
      if (deployment !== undefined && other.id !== service.id && mayOpenPort(task, nowMs)) return true
      if (!isOnFirstTry(view, task)) continue
      if (!isServing(task) || mustComplete(view, other)) return true
      // A database opens its port before it has loaded its data. Without a health check, it counts as starting until
      // it has its verdict.
      if (dependencies.includes(other) && isUndecided(task) && !hasHealthCheck(task)) return true
    }
  }
  return false
}

/**
 * Whether a task may be a database that is slow to start: it declares a port but has not opened it, and its node's wait
 * for the port has timed out. This applies only to a slot's first task, because an earlier task would have shown
 * whether the service listens.
 * @param nowMs cluster time.
 */
function mayOpenPort(task: Task, nowMs: number): boolean {
  const { portWait } = task.status
  if (portWait?.kind !== 'timed-out' || !portWait.namesPort || !isActiveTask(task)) return false
  const isFirst = task.rollout?.predecessor === undefined && task.restart === undefined
  return isFirst && nowMs - statusTimeMs(task) < slowPortMs
}

/** Whether a task without a verdict is making progress, and replaces neither a crashed task nor a completed run. */
function isOnFirstTry(view: View, task: Task): boolean {
  if (!isActiveTask(task) || task.verdict !== undefined) return false
  if (task.restart?.quickFailures) return false
  if (followsCompletedRun(view.tasks.by('slot', slotKey(task)), task)) return false
  return !isBlocked(task)
}

/** Whether a task waits for something that may never come. */
function isBlocked(task: Task): boolean {
  const { state, err, data } = task.status
  // No node fits, or the pull fails.
  if (state < TaskState.Starting && err) return true
  if (data?.fault) return true
  // The task is READY, but the update lets it start only once other slots serve.
  return isCandidate(task) && standsBy(task)
}
