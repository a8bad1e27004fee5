// `skep migrate --undo` must update Docker's services, to pin them to the nodes with their data. That overwrites their
// previous specs, which `docker service rollback` needs. To restore a previous spec, the undo updates the service to
// that spec and back again. This file decides when that cannot harm the service.
import { isDeepStrictEqual } from 'node:util'
import type { ServiceSpec } from '../../model/spec/index.js'
import type { ServicePlacement } from '../protocol.js'

export interface ServiceSpecs {
  readonly Spec: ServiceSpec
  readonly PreviousSpec?: ServiceSpec
}

/**
 * Whether an update with these settings permanently discards the old spec's tasks. It does not in two cases:
 * `start-first` keeps an old task until its successor runs, and an automatic rollback creates the old task again.
 */
export const dropsOldTasks = (config: ServiceSpec['UpdateConfig']): boolean =>
  config?.Order !== 'start-first' && config?.FailureAction !== 'rollback'

/** Decides whether an undo can keep the service's previous spec, which may depend on how many nodes have its data. */
export function previousSpecRule({
  Spec,
  PreviousSpec = Spec,
}: ServiceSpecs): ServicePlacement['keepsPrevious'] {
  const differs = (part: (spec: ServiceSpec) => unknown) => !isDeepStrictEqual(part(Spec), part(PreviousSpec))
  const hasOtherTasks = differs(({ TaskTemplate }) => TaskTemplate)
  const hasOtherScale = differs(({ Mode }) => Mode)
  const hasAssignedPort = Spec.EndpointSpec?.Ports?.some(({ PublishedPort }) => !PublishedPort) === true
  // Scaling can renumber the slots, and a port that Docker has released once gets another number.
  if (hasOtherScale && JSON.stringify(Spec.TaskTemplate ?? {}).includes('.Task.Slot')) return 'never'
  if (hasAssignedPort && differs(({ EndpointSpec }) => EndpointSpec)) return 'never'
  if (hasOtherTasks && !dropsOldTasks(Spec.UpdateConfig) && !dropsOldTasks(Spec.RollbackConfig))
    return 'never'
  // Only one replica at a time can be steered back to its node.
  const stopsSeveral = hasOtherScale || (hasOtherTasks && (PreviousSpec.UpdateConfig?.Parallelism ?? 1) !== 1)
  return stopsSeveral ? 'on-one-node' : 'always'
}

/**
 * Whether the previous spec can be restored before the service's tasks have nodes, which saves a second restart. That
 * requires the update back to the current spec to create every task, because Docker never schedules a pending task that
 * an update has left in place.
 */
export function canRestoreBeforePlacement({ Spec, PreviousSpec }: Required<ServiceSpecs>): boolean {
  const replicas = Spec.Mode?.Replicated?.Replicas ?? 0
  if (replicas === 0 || PreviousSpec.Mode?.Replicated?.Replicas === 0) return true
  return (
    replicas === 1 &&
    dropsOldTasks(Spec.UpdateConfig) &&
    !isDeepStrictEqual(Spec.TaskTemplate, PreviousSpec.TaskTemplate)
  )
}
