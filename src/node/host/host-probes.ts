import { probeHost } from '../../worker/dataplane/peers/host-probe.js'
import { dataPathAddress, type HostProbe } from '../../manager/dispatcher/index.js'
import { isOnDataPath } from '../../model/data-path.js'
import type { View } from '../../store/store.js'

/**
 * Returns a function that checks whether a node's host is still up. Returns undefined unless the node has real overlay
 * networking, because the kernel rules that answer the probe are installed as part of it.
 */
export function hostProbeOf(view: View, nodeId: string): HostProbe | undefined {
  const node = view.nodes.get(nodeId)
  if (node === undefined || !isOnDataPath(node) || node.dataPath?.simulated === true) return undefined
  const addr = dataPathAddress(node)
  const port = view.clusters.list()[0]?.dataPathPort
  if (addr === undefined || port === undefined) return undefined
  return (signal) => probeHost({ nodeId, port }, addr, signal)
}
