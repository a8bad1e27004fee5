// Compares tasks and specs. As in swarmkit, a task is "dirty" if it must be replaced to match its service's spec. A
// release is one version of a service's spec.
import { parseStoredConstraints, nodeMatches } from '../../model/placement/constraint.js'
import { labelsReplaceTasks } from '../../model/labels/index.js'
import type { Node, Release, Service, Task } from '../../model/objects.js'
import { hasPlatform } from '../../model/placement/platform.js'
import type { TaskSpec } from '../../model/spec/index.js'
import { isLive } from '../../model/tasks/task-predicates.js'
import { TaskState } from '../../model/tasks/task-state.js'
import { isMidUpdate } from '../../model/services/update-state.js'
import type { View } from '../../store/schema.js'
import { isSameValue } from '../policy/equal.js'
import { isSameExceptPlacement, isSameEndpoint } from '../policy/same-spec.js'

type DirtyTask = Pick<
  Task,
  | 'spec'
  | 'specVersion'
  | 'serviceAnnotations'
  | 'endpoint'
  | 'status'
  | 'desiredState'
  | 'registryAuth'
  | 'nodeId'
>

/**
 * Whether a task must be replaced to match its service's spec. `node` is the task's node, or undefined if it has none.
 *
 * Unlike Docker, this detects an endpoint change even if the same update also changes the placement constraints and the
 * node still meets them. It also replaces a task whose node has none of the new platforms.
 * Behaviour: moby/swarmkit manager/orchestrator/task.go.
 */
export function isTaskDirty(service: Release, task: DirtyTask, node: Node | undefined): boolean {
  if (task.specVersion === service.specVersion) return false
  if (task.endpoint !== undefined && !isSameEndpoint(service.spec.EndpointSpec, task.endpoint.spec))
    return true
  if (labelsReplaceTasks(task.serviceAnnotations.labels, service.spec.Labels)) return true
  const desired: TaskSpec = service.spec.TaskTemplate ?? {}
  if (task.spec === desired) return authDiffers(service, task)
  if (!isSameExceptPlacement(task.spec, desired) || authDiffers(service, task)) return true
  if (isSameValue(desired.Placement, task.spec.Placement)) return false
  return !mayStay(task.spec, desired, node)
}

/** Whether an update or a rollback is running, is paused, or has yet to begin. */
export function hasUnfinishedUpdate(view: View, service: Service): boolean {
  if (service.updateStatus !== undefined) return isMidUpdate(service)
  return view.tasks
    .by('service', service.id)
    .some((task) => isLive(task) && isTaskDirty(service, task, view.nodes.get(task.nodeId)))
}

/** Whether new registry credentials require replacing the task. They do not if it has already pulled its image. */
function authDiffers(service: Release, task: DirtyTask): boolean {
  if (service.registryAuth === task.registryAuth) return false
  const { state } = task.status
  const hasImage = state >= TaskState.Ready && state <= TaskState.Running
  return !(isLive(task) && hasImage)
}

/** Whether a task can stay on its node after a change of its service's placement. */
function mayStay(before: TaskSpec, { Placement: placement }: TaskSpec, node: Node | undefined): boolean {
  if (node === undefined) return false
  const { Platforms = [] } = placement ?? {}
  const hasNewPlatforms = Platforms.length > 0 && !isSameValue(Platforms, before.Placement?.Platforms)
  if (hasNewPlatforms && !hasPlatform(node, Platforms)) return false
  return nodeMatches(parseStoredConstraints(placement), node)
}
