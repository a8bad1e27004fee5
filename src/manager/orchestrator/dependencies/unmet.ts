import type { Dependency } from '../../../model/dependencies.js'
import type { Service, Task } from '../../../model/objects.js'
import { TaskState } from '../../../model/task-state.js'
import { currentRevision } from '../../../store/revisions.js'
import type { View } from '../../../store/schema.js'
import { isLive } from '../spec.js'
import { serviceState } from '../status/service-state.js'
import { isSeenRunning } from '../status/slot-state.js'

/**
 * The dependencies for which a deployment of `service` still has to wait.
 *
 * One replica is enough: others can reach the service then. While a service is being updated, it counts as not there,
 * because its new version may be what the deployment needs. A service that was removed or has no replicas keeps nobody
 * waiting.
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
  if (!required && (state === 'failing' || wasUndone)) return true
  if (state === 'updating' || condition === 'completed') return false
  if (wasUndone && hasChangedSince(other, currentRevision(view, service).setAtMs)) return false
  const isReady = (task: Task) =>
    isSeenRunning(task, (id) => view.nodes.get(id)) ||
    (condition === 'started' && task.status.state === TaskState.Starting)
  return view.tasks.by('service', other.id).some((task) => isLive(task) && isReady(task))
}

/** An update that failed before the deployment has nothing to do with it. */
function hasChangedSince({ updateStatus }: Service, deployedAtMs: number): boolean {
  return (updateStatus?.startedAtMs ?? 0) >= deployedAtMs
}
