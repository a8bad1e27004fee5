import type { Service } from '../../model/objects.js'
import type { PortConfig } from '../../model/spec/index.js'

/**
 * Returns the allocated ports that a service still needs. Until the allocator has processed an update, the endpoint
 * also lists ports that only the previous spec used. Those count as free, so that two services can swap ports.
 */
export function listPortsInUse({
  spec,
  endpoint,
}: Pick<Service, 'spec' | 'endpoint'>): readonly PortConfig[] {
  const includes = (ports: readonly PortConfig[] | undefined, port: PortConfig) =>
    (ports ?? []).some((other) => isSameNumber(other, port))
  const desired = spec.EndpointSpec?.Ports
  if (endpoint === undefined || endpoint.spec.Ports === desired) return endpoint?.ports ?? []
  // Drop the ports that the previous spec (`endpoint.spec`) asked for by number and the new spec does not.
  return endpoint.ports.filter((port) => !includes(endpoint.spec.Ports, port) || includes(desired, port))
}

function isSameNumber(a: PortConfig, b: PortConfig): boolean {
  return a.PublishedPort === b.PublishedPort && (a.Protocol || 'tcp') === (b.Protocol || 'tcp')
}
