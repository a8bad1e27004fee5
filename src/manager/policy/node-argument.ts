import { getHostname, type Node } from '../../model/objects.js'
import type { View } from '../../store/schema.js'

/**
 * Returns how a command or a remedy names a node, which may have been removed. A worker chooses its own hostname. So
 * this is the ID if the hostname could mean another node, or is more than one plain word.
 */
export function nodeArgument(
  view: View,
  node: Node | { readonly nodeId: string; readonly hostname: string },
): string {
  const [nodeId, lastName] = 'nodeId' in node ? [node.nodeId, node.hostname] : [node.id, getHostname(node)]
  const name = view.nodes.get(nodeId)?.description?.Hostname || lastName
  const isTaken =
    view.nodes.get(name) !== undefined ||
    view.nodes.by('name', name.toLowerCase()).some(({ id }) => id !== nodeId)
  return isTaken || !/^\w[\w.-]*$/.test(name) ? nodeId : name
}
