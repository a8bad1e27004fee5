import type { NetworkTable, NetworkTables } from '../../../model/data-path.js'

/**
 * Whether a network update from the managers can affect the host's namespace or the WireGuard tunnel. For an overlay
 * network other than ingress, only its settings and the set of nodes with containers in it matter.
 */
export function concernsHost(before: NetworkTables | undefined, after: NetworkTables): boolean {
  if (!haveSameNodes(before, after) || before?.networks.size !== after.networks.size) return true
  return [...after.networks].some(([id, table]) => {
    const old = before.networks.get(id)
    if (old === table) return false
    return old?.network !== table.network || table.network.ingress || nodesOf(old) !== nodesOf(table)
  })
}

/**
 * Whether the node list, data path port and own node ID are unchanged. Every network's configuration depends on them.
 */
export const haveSameNodes = (before: NetworkTables | undefined, after: NetworkTables): boolean =>
  before?.nodes === after.nodes && before.port === after.port && before.nodeId === after.nodeId

/** Returns the sorted IDs of the nodes that have containers in these networks, joined into one string for comparison. */
export function nodesOf(...tables: readonly NetworkTable[]): string {
  const ids = new Set<string>()
  for (const { endpoints } of tables) for (const { nodeId } of endpoints.values()) ids.add(nodeId)
  return [...ids].sort().join(' ')
}
