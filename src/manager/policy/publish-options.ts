// `PublishOptions` are the service labels that decide which clients reach a published port, such as the addresses on
// which it listens. A change of these options applies to the service's running tasks at once. But if the same update
// also replaces the tasks, the old tasks keep their old options until they stop.
import { isDeepStrictEqual } from 'node:util'
import type { PublishOptions } from '../../model/networks/data-path.js'
import { labelsReplaceTasks, type Labels } from '../../model/labels/index.js'
import { parseNetworkLabels } from '../../model/networks/network-labels.js'
import type { Service, Task } from '../../model/objects.js'
import { isDead } from '../../model/tasks/task-predicates.js'
import type { Tx } from '../../store/store.js'
import { isSameExceptPlacement, isSameEndpoint } from './same-spec.js'

function readOptions(labels: Labels): PublishOptions {
  const { ingress, publishAddr } = parseNetworkLabels(labels ?? {})
  return { ingress, publishAddr }
}

function storedOptions({ publishOptions, serviceAnnotations }: Task): PublishOptions {
  return publishOptions ?? readOptions(serviceAnnotations.labels)
}

/**
 * Whether the task matches the service's current spec, ignoring placement, so that no update replaces it. Must agree
 * with `isTaskDirty`.
 */
function runsSpec(task: Task, { spec, specVersion }: Service): boolean {
  if (task.specVersion === specVersion) return true
  if (task.endpoint !== undefined && !isSameEndpoint(spec.EndpointSpec, task.endpoint.spec)) return false
  if (labelsReplaceTasks(task.serviceAnnotations.labels, spec.Labels)) return false
  return isSameExceptPlacement(task.spec, spec.TaskTemplate ?? {})
}

/** Returns the old options that an outdated task keeps, or undefined if the service's current options apply. */
export function ownPublishOptions(task: Task, service: Service): PublishOptions | undefined {
  const own = storedOptions(task)
  if (isDeepStrictEqual(own, readOptions(service.spec.Labels)) || runsSpec(task, service)) return undefined
  return own
}

/**
 * Copies the service's current options into its up-to-date tasks, so that the tasks keep these options if the next spec
 * replaces them. Call it before a write replaces the spec.
 */
export function keepPublishOptions(tx: Tx, service: Service): void {
  if ((service.spec.EndpointSpec?.Ports ?? []).length === 0) return
  const publishOptions = readOptions(service.spec.Labels)
  for (const task of tx.tasks.by('service', service.id)) {
    if (isDead(task) || isDeepStrictEqual(storedOptions(task), publishOptions)) continue
    if (runsSpec(task, service)) tx.update('tasks', task.id, { publishOptions })
  }
}
