// The names and labels that tools written for Compose use to find a project's containers.
import { ownValue } from '../../env/own.js'
import { confinedLabel, isNamedAfter } from '../access/access.js'
import { containerNameLabel } from '../networks/network-labels.js'
import type { Task } from '../objects.js'
import { oneOffLabel } from '../services/one-off.js'
import type { TaskSpec } from '../spec/index.js'
import { stackLabel } from './stack.js'

export const composeProjectLabel = 'com.docker.compose.project'
/** A spec has this container label only if the service's name in the swarm differs from its name in the file. */
export const composeServiceLabel = 'com.docker.compose.service'
/** A container label with the service's `volumes_from`, as service names of the swarm: `shop_a,shop_b:ro`. */
export const volumesFromLabel = 'com.docker.skep.volumes-from'

type Annotated = Pick<Task, 'serviceAnnotations'> & { readonly spec: TaskSpec }

/** The name that Compose would give to a task's container. */
export interface ComposeName {
  readonly name: string
  /** True for a `container_name`, and false for Compose's default, `PROJECT-SERVICE-NUMBER`. */
  readonly isExplicit: boolean
}

/**
 * Returns Compose's labels for the container of a task that `skep deploy` has created.
 *
 * Never add `config-hash` or `oneoff`. Compose lists its own containers by these two labels, and would then start, stop
 * and remove tasks. Behaviour: docker/compose pkg/compose/containers.go and start.go.
 */
export function composeLabels(task: Annotated & Pick<Task, 'origin'>): Readonly<Record<string, string>> {
  const { labels } = task.serviceAnnotations
  const stack = labels[stackLabel]
  if (task.origin?.fromCompose !== true || stack === undefined || oneOffLabel in labels) return {}
  return { [composeProjectLabel]: stack, [composeServiceLabel]: findServiceKey(task, stack) }
}

/** Returns the `container_name` of a task's service, unless it has only Compose's default name. */
export function findExplicitName(task: Annotated): string | undefined {
  const { labels } = task.serviceAnnotations
  const name = labels[containerNameLabel]
  const stack = labels[stackLabel] ?? ''
  if (name === formatDefaultName(task, stack, 1)) return undefined
  // Otherwise a deployer could receive the requests that an administrator's scripts send to a name such as `db`.
  if (confinedLabel in labels && !isNamedAfter(stack, name ?? '')) return undefined
  return name
}

/** Returns undefined if the task's service has no `skep.container-name`, as after `docker stack deploy`. */
export function findComposeName(
  task: Annotated & Pick<Task, 'slot' | 'jobIteration'>,
): ComposeName | undefined {
  const { labels } = task.serviceAnnotations
  if (labels[containerNameLabel] === undefined) return undefined
  const explicit = findExplicitName(task)
  if (explicit !== undefined) return { name: explicit, isExplicit: true }
  // The slots of a job start at 0, and a global service has only slot 0.
  const number = task.jobIteration === undefined ? Math.max(1, task.slot) : task.slot + 1
  return { name: formatDefaultName(task, labels[stackLabel] ?? '', number), isExplicit: false }
}

function formatDefaultName(task: Annotated, stack: string, number: number): string {
  return `${stack}-${findServiceKey(task, stack)}-${number}`
}

/** Returns the service's name in its Compose file. */
function findServiceKey({ spec, serviceAnnotations: { name } }: Annotated, stack: string): string {
  const key = ownValue(spec.ContainerSpec?.Labels, composeServiceLabel)
  if (key !== undefined) return key
  return isNamedAfter(stack, name) ? name.slice(stack.length + 1) : name
}
