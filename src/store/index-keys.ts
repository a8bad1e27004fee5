// Computes keys of the store's secondary indexes. These functions are separate from `schema.ts` because API routes also
// use them on workers, which never load the store's tables.
import type { Task } from '../model/objects.js'
import { joinsProxyNetwork, proxyNetwork } from '../model/services/sites.js'
import type { ServiceSpec } from '../model/spec/index.js'

/**
 * Returns a key that identifies a task's replica: service and slot number, or service and node for a global service.
 * Returns undefined if the task does not belong to a service.
 */
export function slotKey(
  task: Pick<Task, 'serviceId' | 'slot' | 'nodeId' | 'jobIteration'>,
): string | undefined {
  if (task.serviceId === undefined) return undefined
  return task.slot === 0 && task.nodeId !== undefined
    ? `${task.serviceId}/node/${task.nodeId}`
    : `${task.serviceId}/slot/${task.slot}`
}

/** Lists the IDs of the objects that a spec uses. */
export const referencesOf = {
  network: (spec: ServiceSpec) =>
    [...(spec.TaskTemplate?.Networks ?? []), ...(spec.Networks ?? [])]
      .flatMap(({ Target }) => Target ?? [])
      .concat(joinsProxyNetwork(spec.Labels) ? proxyNetwork.id : []),
  secret: ({ TaskTemplate: task }: ServiceSpec) =>
    (task?.ContainerSpec?.Secrets ?? []).flatMap(({ SecretID }) => SecretID ?? []),
  config: ({ TaskTemplate: task }: ServiceSpec) =>
    (task?.ContainerSpec?.Configs ?? []).flatMap(({ ConfigID }) => ConfigID ?? []),
}
