// A change of a service's `PublishOptions` applies to its running tasks at once. But if the same update replaces those
// tasks, they keep their old options until they stop.
import { isDeepStrictEqual } from 'node:util'
import type { PublishOptions } from '../../model/networks/data-path.js'
import { labelsReplaceTasks, type Labels } from '../../model/labels/index.js'
import { parseNetworkLabels } from '../../model/networks/network-labels.js'
import type { Service, Task } from '../../model/objects.js'
import { isDead } from '../../model/tasks/task-predicates.js'
import type { Tx } from '../../store/store.js'
import { sameButPlacement, isSameEndpoint } from './same-spec.js'

function readOptions(labels: Labels): PublishOptions {
  const { ingress, publishAddr } = parseNetworkLabels(labels ?? {})
  return { ingress, publishAddr }
}

function storedOptions({ publishOptions, serviceAnnotations }: Task): PublishOptions {
  return publishOptions ?? readOptions(serviceAnnotations.labels)
}

/** Whether the service's spec leaves the task running, apart from its placement. Agrees with `isTaskDirty`. */
function runsSpec(task: Task, { spec, specVersion }: Service): boolean {
  if (task.specVersion === specVersion) return true
  if (task.endpoint !== undefined && !isSameEndpoint(spec.EndpointSpec, task.endpoint.spec)) return false
  if (labelsReplaceTasks(task.serviceAnnotations.labels, spec.Labels)) return false
  return sameButPlacement(task.spec, spec.TaskTemplate ?? {})
}

/** Returns the options of a task's own release, or undefined if those of its service apply. */
export function ownPublishOptions(task: Task, service: Service): PublishOptions | undefined {
  const own = storedOptions(task)
  if (isDeepStrictEqual(own, readOptions(service.spec.Labels)) || runsSpec(task, service)) return undefined
  return own
}

/** Stores the service's options in the tasks that follow them. Call it before a write replaces the spec. */
export function keepPublishOptions(tx: Tx, service: Service): void {
  if ((service.spec.EndpointSpec?.Ports ?? []).length === 0) return
  const publishOptions = readOptions(service.spec.Labels)
  for (const task of tx.tasks.by('service', service.id)) {
    if (isDead(task) || isDeepStrictEqual(storedOptions(task), publishOptions)) continue
    if (runsSpec(task, service)) tx.update('tasks', task.id, { publishOptions })
  }
}
