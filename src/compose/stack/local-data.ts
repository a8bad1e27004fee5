// Skep's scheduler keeps a service on the node that has its data. The label `skep.data` lists the mounts that count as
// data, and `skep.volume-copies` says whether all replicas share one copy (`one`) or each node has its own
// (`per-node`). This file sets the defaults of both labels for Compose projects.
import { listSpecMounts, type LocalMount } from '../../model/volumes/local-volumes.js'
import { listDataMounts, declaredKind, withDeclared } from '../../model/volumes/mount-kinds.js'
import { listProtectedMounts } from '../../model/volumes/service-data.js'
import { isGlobal } from '../../model/services/service-mode.js'
import type { ServiceSpec } from '../../model/spec/index.js'

/** Whether the service stores data that outlives its tasks, on a node or elsewhere. */
export function hasData(spec: ServiceSpec): boolean {
  return listProtectedMounts(spec).length > 0
}

/**
 * Adds labels that make a service's local mounts behave as in Compose: bind mounts are data too, and all replicas share
 * one copy. Labels in the Compose file take precedence.
 */
export function withLocalDataLabels(written: ServiceSpec): ServiceSpec {
  const hasOpenBind = listSpecMounts(written).some(
    ({ type, target }) => type === 'bind' && declaredKind(written, target) === undefined,
  )
  const spec = hasOpenBind ? withDeclared(written, 'data', ['all']) : written
  const { Mode, TaskTemplate, Labels } = spec
  // If `max_replicas_per_node` forces the replicas onto several nodes, each node needs its own copy of the volume.
  const mustSpread = (TaskTemplate?.Placement?.MaxReplicas || Infinity) < (Mode?.Replicated?.Replicas ?? 1)
  const labelled = { ...spec, Labels: { 'skep.volume-copies': mustSpread ? 'per-node' : 'one', ...Labels } }
  return isGlobal(spec) || listDataMounts(labelled).length === 0 ? spec : labelled
}

/** Returns the local mounts that will be data once the service is deployed. */
export function listDeployedDataMounts(spec: ServiceSpec): readonly LocalMount[] {
  return listDataMounts(withLocalDataLabels(spec))
}
