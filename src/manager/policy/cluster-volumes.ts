// Helpers for cluster volumes, which CSI plugins provide. The store records to which nodes a volume is published
// (attached). After the swarm is restored from a backup, that record may be outdated, so the nodes must confirm it.
import { isFreelyShared, findNodePlugin, type CsiVolume } from '../../model/volumes/cluster-volumes.js'
import { getHostname, type Volume, type VolumePublishStatus } from '../../model/objects.js'
import type { Tx, View } from '../../store/store.js'

/** Converts a stored volume to the form that CSI calls need, with the contents of its secrets. */
export function toCsiVolume(view: View, { id, spec, info }: Volume): CsiVolume {
  const secrets = (spec.Secrets ?? []).map(({ Key = '', Secret = '' }): [string, string] => [
    Key,
    Buffer.from(view.secrets.get(Secret)?.spec.Data ?? '', 'base64').toString(),
  ])
  return { id, spec, ...(info !== undefined && { info }), secrets: Object.fromEntries(secrets) }
}

export function findPublishStatus(
  volume: Volume,
  nodeId: string | undefined,
): VolumePublishStatus | undefined {
  return volume.publishStatus?.find((status) => status.nodeId === nodeId)
}

/** Sets a volume's publish status for one node. Omit `status` to remove the node's entry. */
export function setPublishStatus(tx: Tx, volume: Volume, nodeId: string, status?: VolumePublishStatus): void {
  const others = (volume.publishStatus ?? []).filter((other) => other.nodeId !== nodeId)
  tx.update('volumes', volume.id, { publishStatus: status === undefined ? others : [...others, status] })
}

/**
 * Marks each volume that allows only one writer, so that no task mounts the volume until all nodes have confirmed
 * whether they use it. Called after a restore, when the store may not know which node uses a volume.
 * @param pause also sets the availability of these volumes to `pause`. Use it if nodes may be missing from the store,
 *   because the leader cannot ask nodes that it does not know.
 */
export function markVolumesUnconfirmed(tx: Tx, pause: boolean): void {
  const nodes = tx.nodes.list().filter(({ witness }) => witness !== true)
  for (const volume of tx.volumes.list()) {
    if (isFreelyShared(volume) || volume.pendingDelete === true) continue
    const candidates = [
      ...nodes.map((node) => ({ nodeId: node.id, pluginNodeId: findNodePlugin(node, volume)?.NodeID })),
      ...(volume.unconfirmed ?? []),
      ...(volume.publishStatus ?? []),
    ]
    const pluginNodeIds = new Map(candidates.map(({ nodeId, pluginNodeId }) => [nodeId, pluginNodeId]))
    tx.update('volumes', volume.id, {
      unconfirmed: Array.from(pluginNodeIds, ([nodeId, pluginNodeId]) => ({
        nodeId,
        ...(pluginNodeId !== undefined && { pluginNodeId }),
      })),
      ...(pause && { spec: { ...volume.spec, Availability: 'pause' } }),
    })
  }
}

/** Why no task may mount a volume after a restore or recovery. */
export interface VolumeUncertainty {
  /** The reason, worded to follow the volume's name in a sentence, such as `is paused, because …`. */
  readonly text: string
  /** The node that has failed to confirm. Absent if none has, or if the volume is paused. */
  readonly failed?: { readonly nodeId: string; readonly hostname: string }
}

export function findUncertainty(
  view: Pick<View, 'nodes'>,
  { spec, unconfirmed }: Volume,
): VolumeUncertainty | undefined {
  if (unconfirmed === undefined) return undefined
  if (spec.Availability === 'pause')
    return { text: 'is paused, because a node that joined after the backup may still use it' }
  const { nodeId, error } = unconfirmed.find((entry) => entry.error !== undefined) ?? {}
  if (nodeId === undefined) return { text: 'waits until all nodes have confirmed their use of it' }
  const node = view.nodes.get(nodeId)
  const hostname = node === undefined ? nodeId : getHostname(node)
  return {
    text: `may be in use on ${hostname}, which has not confirmed: ${error}`,
    failed: { nodeId, hostname },
  }
}
