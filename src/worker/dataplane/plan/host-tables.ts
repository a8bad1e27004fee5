import type { NetworkTable, NetworkTables } from '../../../model/data-path.js'

/**
 * Whether new tables may change the plan of the host's namespace, or the tunnel. Of an overlay network, these use only its
 * properties and which nodes have containers in it.
 */
export function concernsHost(before: NetworkTables | undefined, after: NetworkTables): boolean {
  if (!haveSameNodes(before, after) || before?.networks.size !== after.networks.size) return true
  return [...after.networks].some(([id, table]) => {
    const old = before.networks.get(id)
    if (old === table) return false
    return old?.network !== table.network || table.network.ingress || nodesOf(old) !== nodesOf(table)
  })
}

/** Whether the parts are the same that the plans of all networks depend on. */
export const haveSameNodes = (before: NetworkTables | undefined, after: NetworkTables): boolean =>
  before?.nodes === after.nodes && before.port === after.port && before.nodeId === after.nodeId

/** IDs of the nodes that have containers in these networks, as one text that is easy to compare. */
export function nodesOf(...tables: readonly NetworkTable[]): string {
  const ids = new Set<string>()
  for (const { endpoints } of tables) for (const { nodeId } of endpoints.values()) ids.add(nodeId)
  return [...ids].sort().join(' ')
}
