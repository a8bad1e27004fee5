import type { ServiceSpec } from '../../model/spec/index.js'
import { isOnDataPath } from '../../model/data-path.js'
import type { View } from '../../store/store.js'

/**
 * Returns a warning if the cluster has several nodes but none supports overlay networks, or else undefined. In such a
 * cluster, the scheduler may place tasks that share a network on nodes that cannot reach each other.
 */
export function reachWarning({ nodes }: Pick<View, 'nodes'>): string | undefined {
  const all = nodes.list()
  if (all.length < 2 || all.some(isOnDataPath)) return undefined
  const problem = all.flatMap(({ description, dataPath }) =>
    dataPath?.problem === undefined ? [] : `${description?.Hostname ?? ''}: ${dataPath.problem}`,
  )[0]
  return `no node can carry traffic to other nodes${problem === undefined ? '' : ` (${problem})`}: containers reach each other only on the same node, and ports published in ingress mode do not answer`
}

/** Returns `reachWarning` for a new service that uses an overlay network or publishes an ingress port, or else null. */
export function serviceReachWarnings(view: View, spec: ServiceSpec): readonly string[] | null {
  const targets = [...(spec.TaskTemplate?.Networks ?? []), ...(spec.Networks ?? [])]
  const isReached =
    (spec.EndpointSpec?.Ports ?? []).some(({ PublishMode }) => PublishMode !== 'host') ||
    targets.some(({ Target = '' }) => {
      const network = view.networks.get(Target) ?? view.networks.by('name', Target.toLowerCase())[0]
      return network?.spec.Driver === 'overlay'
    })
  const warning = isReached ? reachWarning(view) : undefined
  return warning === undefined ? null : [warning]
}
