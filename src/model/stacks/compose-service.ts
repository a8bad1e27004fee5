// The defaults that a service gets from `skep deploy`. They are not written into its spec, so that `skep deploy` can
// take over a stack from `docker stack deploy` without replacing its tasks.
import { createHash } from 'node:crypto'
import { isDockerSocket } from '../services/docker-socket.js'
import type { Task } from '../objects.js'
import { listWritableMounts } from '../volumes/service-data.js'

type ComposeTask = Pick<Task, 'origin' | 'spec' | 'serviceAnnotations' | 'slot' | 'nodeId'>

/** Whether the task's restart policy leaves it stopped after an exit with 0. */
export function mayComplete({ origin, spec }: Pick<Task, 'origin' | 'spec'>): boolean {
  const condition = spec.RestartPolicy?.Condition || (origin?.fromCompose ? 'on-failure' : 'any')
  return condition !== 'any'
}

/**
 * Returns the host name that all tasks of a replica share, such as `shop-broker-1-3fa9c2d1`, if they keep files. The
 * name must be stable, because applications such as RabbitMQ name their data after the host. The hash makes it unique
 * among services.
 */
export function keptHostname(task: ComposeTask): string | undefined {
  const { origin, spec, serviceAnnotations, slot, nodeId } = task
  if (origin?.fromCompose !== true || listWritableMounts({ TaskTemplate: spec }).length === 0)
    return undefined
  // A client of the engine finds its own container by the default host name, which is the container's ID.
  if (spec.ContainerSpec?.Mounts?.some(({ Source = '' }) => isDockerSocket(Source))) return undefined
  const replica = `${serviceAnnotations.name}.${slot || nodeId}`
  const readable = replica.toLowerCase().replace(/[^a-z0-9]+/g, '-')
  return `${readable.slice(0, 40)}-${createHash('sha256').update(replica).digest('hex').slice(0, 8)}`
}
