// A swarm switches the WireGuard encryption of its overlay traffic on or off in phases (`EncryptionPhase`), and all
// nodes must finish a phase before the next one begins. This file finds the nodes that take part, and those that hold
// the switch up.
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
 * Lists the nodes that have not finished a phase of the switch. The switch waits for a disconnected node, because its
 * containers may still run. It does not wait for a node that is down, which gets the current phase when it returns.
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

/** Returns the phase to show to users. Users see `on` only once no running node still accepts unencrypted VXLAN. */
export function getConfirmedPhase(view: Pick<View, 'clusters' | 'nodes'>): EncryptionPhase {
  const phase = getEncryptionPhase(getCluster(view))
  return phase === 'on' && listAwaitedNodes(view, phase).length > 0 ? 'switching-on' : phase
}
