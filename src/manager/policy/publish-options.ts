// A task follows its service's `PublishOptions` until a new release replaces its own. It then keeps those that it had.
import { isDeepStrictEqual } from 'node:util'
import type { PublishOptions } from '../../model/networks/data-path.js'
import { labelsReplaceTasks, type Labels } from '../../model/labels/index.js'
import { parseNetworkLabels } from '../../model/networks/network-labels.js'
import type { Service, Task } from '../../model/objects.js'
import { isProxy } from '../../model/services/sites.js'
import { isDead } from '../../model/tasks/task-predicates.js'
import type { Tx } from '../../store/store.js'
import { sameButPlacement, sameEndpoint } from './same-spec.js'

function readOptions(labels: Labels, isFromCompose: boolean): PublishOptions {
  const { ingress, publishAddr } = parseNetworkLabels(labels ?? {})
  // Compose's ports answer over IPv6, but those of Docker's swarm do not, so its users close them only for IPv4.
  if (isFromCompose || isProxy(labels)) return { ingress, publishAddr }
  return { ingress, publishAddr, isIpv4Only: true }
}

export function servicePublishOptions({ spec, compose }: Service): PublishOptions {
  return readOptions(spec.Labels, compose !== undefined)
}

function storedOptions({ publishOptions, serviceAnnotations, origin }: Task): PublishOptions {
  return publishOptions ?? readOptions(serviceAnnotations.labels, origin?.fromCompose === true)
}

/** Whether the service's spec leaves the task running, apart from its placement. Agrees with `isTaskDirty`. */
function runsSpec(task: Task, { spec, specVersion }: Service): boolean {
  if (task.specVersion === specVersion) return true
  if (task.endpoint !== undefined && !sameEndpoint(spec.EndpointSpec, task.endpoint.spec)) return false
  if (labelsReplaceTasks(task.serviceAnnotations.labels, spec.Labels)) return false
  return sameButPlacement(task.spec, spec.TaskTemplate ?? {})
}

/** Returns the options of a task's own release, or undefined if those of its service apply. */
export function ownPublishOptions(task: Task, service: Service): PublishOptions | undefined {
  const own = storedOptions(task)
  if (isDeepStrictEqual(own, servicePublishOptions(service)) || runsSpec(task, service)) return undefined
  return own
}

/** Stores the service's options in the tasks that follow them. Call it before a write replaces the spec. */
export function keepPublishOptions(tx: Tx, service: Service): void {
  if ((service.spec.EndpointSpec?.Ports ?? []).length === 0) return
  const publishOptions = servicePublishOptions(service)
  for (const task of tx.tasks.by('service', service.id)) {
    if (isDead(task) || isDeepStrictEqual(storedOptions(task), publishOptions)) continue
    if (runsSpec(task, service)) tx.update('tasks', task.id, { publishOptions })
  }
}
