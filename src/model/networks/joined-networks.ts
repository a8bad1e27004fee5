import type { ServiceSpec } from '../spec/index.js'

/** Returns the networks in a service's spec: `TaskTemplate.Networks`, or the deprecated `Networks` if that is empty. */
export function joinedNetworks({
  TaskTemplate,
  Networks,
}: ServiceSpec): NonNullable<ServiceSpec['Networks']> {
  const own = TaskTemplate?.Networks ?? []
  return own.length > 0 ? own : (Networks ?? [])
}
