import type { DataPathNode, NetworkTables } from '../../model/data-path.js'
import { peerAddress, peerAddresses } from '../../model/peer-checks.js'

export interface UsableNodes {
  readonly nodes: NetworkTables['nodes']
  /** One sentence for each node that has lost its address or keys. */
  readonly faults: readonly string[]
}

/**
 * The nodes of the tables that this host can give to its kernel. Managers check them too, but older ones do not, and `nft`
 * refuses all rules if one address is bad. WireGuard knows a peer by its key, so only one node can have each key.
 */
export function usableNodes({ nodes: all, nodeId }: Pick<NetworkTables, 'nodes' | 'nodeId'>): UsableNodes {
  const nodes = new Map<string, DataPathNode>()
  const faults: string[] = []
  const keys = new Set(all.get(nodeId)?.publicKeys)
  for (const [id, node] of all) {
    if (id === nodeId || node.simulated === true) {
      nodes.set(id, node)
      continue
    }
    const { otherAddrs, publicKeys, ...rest } = node
    const addr = peerAddress(node.addr)
    if (addr === undefined) {
      faults.push(`no traffic goes to node ${id}: ${node.addr} cannot be the address of another node`)
      continue
    }
    const isCopied = publicKeys?.some((key) => keys.has(key)) === true
    if (isCopied) faults.push(`no encrypted traffic goes to node ${id}: another node has its WireGuard key`)
    else for (const key of publicKeys ?? []) keys.add(key)
    nodes.set(id, {
      ...rest,
      addr,
      ...(otherAddrs !== undefined && { otherAddrs: peerAddresses(otherAddrs) }),
      ...(publicKeys !== undefined && !isCopied && { publicKeys }),
    })
  }
  return { nodes, faults }
}
