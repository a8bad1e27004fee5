import { getHostname, type Node } from '../../model/objects.js'
import type { View } from '../../store/schema.js'

/**
 * Returns the word for a node in a suggested command, even if the node was removed. That is normally its hostname. A
 * worker chooses that name itself, so the ID is used if the name is ambiguous or is not one plain word.
 */
export function nodeArgument(
  view: View,
  node: Node | { readonly nodeId: string; readonly hostname: string },
): string {
  const nodeId = 'nodeId' in node ? node.nodeId : node.id
  const lastKnownName = 'nodeId' in node ? node.hostname : getHostname(node)
  const name = view.nodes.get(nodeId)?.description?.Hostname || lastKnownName
  const isTaken =
    view.nodes.get(name) !== undefined ||
    view.nodes.by('name', name.toLowerCase()).some(({ id }) => id !== nodeId)
  return isTaken || !/^\w[\w.-]*$/.test(name) ? nodeId : name
}
