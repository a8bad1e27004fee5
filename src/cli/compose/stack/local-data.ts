import { declaredDataMounts } from '../../../model/local-volumes.js'
import { protectStartLabel } from '../../../model/protected-start.js'
import { writableMounts } from '../../../model/service-data.js'
import type { ServiceSpec } from '../../../model/spec/index.js'

/** Whether the service stores data that outlives its tasks. With `skep.sticky=off`, the user says that it does not. */
export function hasData(spec: ServiceSpec): boolean {
  return spec.Labels?.['skep.sticky'] !== 'off' && writableMounts(spec).length > 0
}

/** Lets a service with data take its time to start, as in Compose. The label in the Compose file takes precedence. */
export function withProtectedStart(spec: ServiceSpec): ServiceSpec {
  return hasData(spec) ? { ...spec, Labels: { [protectStartLabel]: 'true', ...spec.Labels } } : spec
}

/**
 * Adds labels that make a service's local volumes behave as in Compose: there is one copy of the data, and tasks run
 * on the node that has it. Labels in the Compose file take precedence.
 */
export function withLocalDataLabels(spec: ServiceSpec): ServiceSpec {
  const { Mode, TaskTemplate, Labels } = spec
  const isGlobal = Mode?.Global !== undefined || Mode?.GlobalJob !== undefined
  if (isGlobal || Labels?.['skep.sticky'] === 'off' || declaredDataMounts(TaskTemplate).length === 0)
    return spec
  // If `max_replicas_per_node` forces the replicas onto several nodes, each node needs its own copy of the volume.
  const mustSpread = (TaskTemplate?.Placement?.MaxReplicas || Infinity) < (Mode?.Replicated?.Replicas ?? 1)
  return {
    ...spec,
    Labels: { 'skep.sticky': 'require', 'skep.volume-copies': mustSpread ? 'per-node' : 'one', ...Labels },
  }
}
