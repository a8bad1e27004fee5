// Warns users if no node supports overlay networking, for example because skepd does not run as root. Containers on
// different nodes then cannot reach each other, and ports in the routing mesh do not respond.
import { isOnDataPath } from '../../model/networks/data-path.js'
import { SwarmError } from '../../model/errors.js'
import { joinedNetworks } from '../../model/networks/joined-networks.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import type { View } from '../../store/store.js'

const needsRootText =
  'a published port cannot answer, because skepd does not run as root. Start skepd as root, or publish the port in host mode'

const usesMesh = ({ EndpointSpec }: ServiceSpec) =>
  (EndpointSpec?.Ports ?? []).some(({ PublishMode }) => PublishMode !== 'host')

function lacksRoot({ nodes }: Pick<View, 'nodes'>): boolean {
  const allNodes = nodes.unsorted()
  return !allNodes.some(isOnDataPath) && allNodes.some(({ dataPath }) => dataPath?.cause === 'not-root')
}

/**
 * Returns a warning if the cluster has several nodes but none supports overlay networks, or else undefined. In such a
 * cluster, the scheduler may place tasks that share a network on nodes that cannot reach each other.
 */
export function reachWarning({ nodes }: Pick<View, 'nodes'>): string | undefined {
  const allNodes = nodes.list()
  if (allNodes.length < 2 || allNodes.some(isOnDataPath)) return undefined
  const example = allNodes.find(({ dataPath }) => dataPath?.problem !== undefined)
  const detail = example ? ` (${example.description?.Hostname ?? ''}: ${example.dataPath?.problem})` : ''
  return `no node can carry traffic to other nodes${detail}: containers reach each other only on the same node, and ports published in ingress mode do not answer`
}

/** Returns the warnings about a service's overlay networks and ingress ports. Docker's API accepts such a service. */
export function findServiceReachWarnings(view: View, spec: ServiceSpec): readonly string[] {
  if (usesMesh(spec) && lacksRoot(view)) return [needsRootText]
  if (!usesMesh(spec) && !joinsOverlay(view, spec)) return []
  const warning = reachWarning(view)
  return warning === undefined ? [] : [warning]
}

function joinsOverlay(view: View, spec: ServiceSpec): boolean {
  return joinedNetworks(spec).some(({ Target = '' }) => {
    const network = view.networks.get(Target) ?? view.networks.by('name', Target.toLowerCase())[0]
    return network?.spec.Driver === 'overlay'
  })
}

/** @throws {SwarmError} InvalidArgument if a stack publishes an ingress port, and no node can serve it for lack of root. */
export function checkPortsAreReachable(view: View, specs: readonly ServiceSpec[]): void {
  const name = specs.find(usesMesh)?.Name
  if (name === undefined || !lacksRoot(view)) return
  throw new SwarmError('InvalidArgument', `service ${name}: ${needsRootText}`, {
    details: { kind: 'service', name, field: 'EndpointSpec.Ports', text: needsRootText },
  })
}
