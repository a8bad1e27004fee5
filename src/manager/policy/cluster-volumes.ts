import { isFreelyShared, findNodePlugin, type CsiVolume } from '../../model/volumes/cluster-volumes.js'
import { getHostname, type Volume, type VolumePublishStatus } from '../../model/objects.js'
import type { Tx, View } from '../../store/store.js'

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
 * After a restore, the store may not know which node uses a volume. This marks each volume that allows only one writer,
 * so that no task mounts it until all nodes have confirmed their use of it.
 * @param pause also pauses these volumes. Use it if nodes may be missing from the store, because the leader cannot ask
 *   those.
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
  /** The words that follow the volume's name in a sentence. */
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
