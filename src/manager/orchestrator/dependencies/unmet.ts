import type { Dependency } from '../../../model/dependencies.js'
import type { Service, Task } from '../../../model/objects.js'
import { isLive } from '../../../model/task-predicates.js'
import { TaskState } from '../../../model/task-state.js'
import { currentRevision } from '../../policy/revisions.js'
import type { View } from '../../../store/schema.js'
import { serviceState } from '../status/service-state.js'
import { isSeenRunning } from '../status/slot-state.js'

/**
 * Returns the dependencies that a deployment of `service` must still wait for.
 *
 * One ready replica is enough, because it makes the service reachable. A service that is being updated is not ready,
 * because the deployment may need its new version. A service that was removed or has no replicas blocks nothing.
 * @param nowMs cluster time.
 */
export function unmetDependencies(view: View, service: Service, nowMs: number): readonly Dependency[] {
  return (service.dependsOn ?? []).filter((dependency) => {
    const [other] = view.services.by('name', dependency.dependsOn.toLowerCase())
    return other !== undefined && !isMet(view, service, other, dependency, nowMs)
  })
}

function isMet(
  view: View,
  service: Service,
  other: Service,
  { condition, required }: Dependency,
  nowMs: number,
): boolean {
  const { state } = serviceState(view, other, nowMs)
  const wasUndone = state === 'paused' || state === 'rolled-back'
  if (state === 'stopped' || state === 'complete') return true
  if (state === 'exited' && condition === 'started') return true
  if (!required && (state === 'failing' || state === 'exited' || wasUndone)) return true
  // Deploying a cron job does not run it, so there is normally nothing to wait for. The exception is the `completed`
  // condition, which waits until the job has succeeded at least once.
  if (other.cron !== undefined) return condition !== 'completed' || other.cron.lastSuccessMs !== undefined
  if (state === 'updating' || condition === 'completed') return false
  if (state === 'converged') return true
  if (wasUndone && hasChangedSince(other, currentRevision(view, service).setAtMs)) return false
  const isReady = (task: Task) =>
    isSeenRunning(task, (id) => view.nodes.get(id)) ||
    (condition === 'started' && task.status.state === TaskState.Starting)
  return view.tasks.by('service', other.id).some((task) => isLive(task) && isReady(task))
}

/**
 * Whether this dependency's last update began at or after `deployedAtMs`, when the dependent service was deployed. A
 * failed update from before then does not hold up the deployment.
 */
function hasChangedSince({ updateStatus }: Service, deployedAtMs: number): boolean {
  return (updateStatus?.startedAtMs ?? 0) >= deployedAtMs
}
