import { getCluster, type ClusterView } from '../cluster/cluster-of.js'
import { SwarmError } from '../errors.js'
import { fieldGroup } from '../field-group.js'
import { optionNames, type ContainerOptions } from '../labels/container-options.js'
import { readLabel } from '../labels/index.js'
import type { ServiceSpec } from '../spec/index.js'

/** Parses the container options in a service's labels. @throws {SwarmError} InvalidArgument for a bad value. */
export function parseContainerOptions(labels: Readonly<Record<string, string>>): ContainerOptions {
  const gpus = readLabel(labels, 'skep.gpus')
  const devices = readLabel(labels, 'skep.devices')
  const requests = [gpus, devices].flatMap((options) => options?.DeviceRequests ?? [])
  return {
    ...devices,
    ...readLabel(labels, 'skep.security-opt'),
    ...(requests.length > 0 && { DeviceRequests: requests }),
    ...fieldGroup({
      IpcMode: readLabel(labels, 'skep.ipc'),
      PidMode: readLabel(labels, 'skep.pid'),
      ShmSize: readLabel(labels, 'skep.shm-size'),
    }),
    ...(readLabel(labels, 'skep.privileged') === 'true' && { Privileged: true }),
  }
}

/**
 * Rejects a spec with container options that the swarm does not allow. A service may keep its existing options, so that
 * users can still scale or repair it after the swarm became stricter.
 * @param before the current spec, if this is an update.
 * @throws {SwarmError} PermissionDenied.
 */
export function mustAllowOptions(view: ClusterView, spec: ServiceSpec, before?: ServiceSpec): void {
  const allowed = readLabel(getCluster(view)?.spec.Labels, 'skep.allow')
  for (const option of optionNames) {
    const name = `skep.${option}`
    const value = spec.Labels?.[name]
    if (value === undefined || value === before?.Labels?.[name] || allowed.includes(option)) continue
    // A label such as `skep.privileged=false` enables nothing, so it is always allowed.
    if (Object.keys(parseContainerOptions({ [name]: value })).length === 0) continue
    throw new SwarmError(
      'PermissionDenied',
      `label ${name}=${value} is not allowed in this swarm, only ${allowed.join(', ') || 'none of its kind'}: leave it out, or change the swarm's label skep.allow ('skep label skep.allow=…')`,
      { details: { field: `Labels[${name}]` } },
    )
  }
}
