import { declaredDataMounts } from '../../../model/local-volumes.js'
import type { ServiceSpec } from '../../../model/spec/index.js'

/**
 * Adds the labels that give a service's local volumes their meaning in Compose: one set of files, which the service
 * never loses. The file's own labels win.
 */
export function withLocalDataLabels(spec: ServiceSpec): ServiceSpec {
  const { Mode, TaskTemplate, Labels } = spec
  const isGlobal = Mode?.Global !== undefined || Mode?.GlobalJob !== undefined
  if (isGlobal || Labels?.['skep.sticky'] === 'off' || declaredDataMounts(TaskTemplate).length === 0)
    return spec
  // With such a limit, the file itself asks for several nodes.
  const mustSpread = (TaskTemplate?.Placement?.MaxReplicas || Infinity) < (Mode?.Replicated?.Replicas ?? 1)
  return {
    ...spec,
    Labels: { 'skep.sticky': 'require', 'skep.volume-copies': mustSpread ? 'per-node' : 'one', ...Labels },
  }
}
