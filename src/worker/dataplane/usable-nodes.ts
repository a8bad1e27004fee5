import type { DataPathNode, NetworkTables } from '../../model/networks/data-path.js'
import { peerAddress } from '../../model/networks/peer-checks.js'

export interface UsableNodes {
  readonly nodes: NetworkTables['nodes']
  /** An error message for each node that has an invalid address or a duplicate WireGuard key. */
  readonly faults: readonly string[]
}

/**
 * Drops nodes that have an invalid address, and strips duplicate WireGuard keys. One bad address
 * makes `nft` reject all rules, and WireGuard needs unique keys because it identifies peers by key.
 */
export function filterUsableNodes({
  nodes: all,
  nodeId,
}: Pick<NetworkTables, 'nodes' | 'nodeId'>): UsableNodes {
  const nodes = new Map<string, DataPathNode>()
  const faults: string[] = []
  const keys = new Set([all.get(nodeId)?.publicKey])
  for (const [id, node] of all) {
    if (id === nodeId || node.simulated === true) {
      nodes.set(id, node)
      continue
    }
    const { publicKey, ...rest } = node
    const addr = peerAddress(node.addr)
    if (addr === undefined) {
      faults.push(`no traffic goes to node ${id}: ${node.addr} cannot be the address of another node`)
      continue
    }
    const isCopied = publicKey !== undefined && keys.has(publicKey)
    if (isCopied) faults.push(`no encrypted traffic goes to node ${id}: another node has its WireGuard key`)
    keys.add(publicKey)
    nodes.set(id, {
      ...rest,
      addr,
      ...(publicKey !== undefined && !isCopied && { publicKey }),
    })
  }
  return { nodes, faults }
}
