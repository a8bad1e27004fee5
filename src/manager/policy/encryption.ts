import { getCluster } from '../../model/cluster/cluster-of.js'
import { isOnDataPath } from '../../model/networks/data-path.js'
import { getEncryptionPhase, type EncryptionPhase } from '../../model/networks/encryption.js'
import type { Node } from '../../model/objects.js'
import { isRealNode } from '../../model/cluster/simulated-nodes.js'
import type { View } from '../../store/schema.js'

/** Lists the nodes that send real overlay traffic, including those that are down. */
export function listDataPathNodes(view: Pick<View, 'nodes'>): readonly Node[] {
  return view.nodes
    .unsorted()
    .filter((node) => isRealNode(node) && isOnDataPath(node) && node.witness !== true)
}

/**
 * Whether the node is behind a NAT that may block incoming traffic. A manager never is, because it needs forwarded
 * ports to join.
 */
export const isHiddenByNat = ({ dataPath, role }: Node): boolean =>
  dataPath?.localAddr !== undefined && role === 'worker'

/** Lists the running nodes that would need WireGuard, but lack it. A swarm of one node needs none. */
export function listNodesWithoutWireGuard(view: Pick<View, 'nodes'>): readonly Node[] {
  const nodes = listDataPathNodes(view)
  if (nodes.length < 2) return []
  return nodes.filter(({ dataPath, status }) => dataPath?.publicKey === undefined && status.state !== 'down')
}

/**
 * Lists the nodes that have not finished a phase of the switch. A disconnected node counts, because its containers may
 * still run. A node that is down gets the current phase when it returns.
 */
export function listAwaitedNodes(view: Pick<View, 'nodes'>, phase: EncryptionPhase): readonly Node[] {
  const nodes = listDataPathNodes(view)
  if (nodes.length < 2) return []
  return nodes.filter(({ dataPath, status }) => {
    if (status.state === 'down') return false
    const progress = dataPath?.encryption
    // A node stops reporting its progress when it has applied `on`.
    if (phase === 'on') return progress !== undefined
    return progress?.phase !== phase || progress.unreachable.length > 0
  })
}

/** Returns the phase to show to users. It is `on` only when no running node still accepts plain VXLAN for a switch. */
export function getConfirmedPhase(view: Pick<View, 'clusters' | 'nodes'>): EncryptionPhase {
  const phase = getEncryptionPhase(getCluster(view))
  return phase === 'on' && listAwaitedNodes(view, phase).length > 0 ? 'switching-on' : phase
}
