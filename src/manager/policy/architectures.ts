// The replicas of an active-passive service have the same files, which only one processor architecture may read.
import { groupBy } from '../../env/group-by.js'
import type { Node } from '../../model/objects.js'
import { nodeMatches, parseStoredConstraints } from '../../model/placement/constraint.js'
import { hasPlatform, normalArchitecture } from '../../model/placement/platform.js'
import type { Placement } from '../../model/spec/index.js'
import { parseServiceName } from '../../model/volumes/local-volumes.js'
import type { View } from '../../store/schema.js'

/** Empty until the node has reported it. */
export const getArchitecture = ({ description }: Node): string =>
  normalArchitecture(description?.Platform?.Architecture ?? '')

/** Lists the nodes that a placement allows, whatever their state is now. */
export function listAllowedNodes(view: View, placement: Placement | undefined): readonly Node[] {
  const constraints = parseStoredConstraints(placement)
  const { Platforms = [] } = placement ?? {}
  return view.nodes
    .list()
    .filter((node) => !node.witness && nodeMatches(constraints, node))
    .filter((node) => Platforms.length === 0 || hasPlatform(node, Platforms))
}

/** Lists the architectures that at least two of these nodes have. */
export function listCommonArchitectures(nodes: readonly Node[]): readonly string[] {
  return [...groupBy(nodes, getArchitecture)].flatMap(([name, group]) => (group.length > 1 ? name : []))
}

/** Returns the node with the files of a service's active replica, or else with those of any replica. */
export function findDataNode(view: View, serviceName: string): Node | undefined {
  const copies = view.localVolumes
    .by('service', serviceName)
    .filter(({ users }) => users.some((replica) => parseServiceName(replica) === serviceName))
  const copy = copies.find(({ activeReplica }) => activeReplica !== undefined) ?? copies[0]
  return view.nodes.get(copy?.nodeId)
}
