import { getHostname, type Node } from '../../model/objects.js'
import type { View } from '../../store/schema.js'

/**
 * Returns the argument that identifies a node in a command that Skep suggests to the user, even if the node was
 * removed. That is normally its hostname. A worker chooses its hostname itself, so the node's ID is used instead if the
 * name is ambiguous or is not one plain word.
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
