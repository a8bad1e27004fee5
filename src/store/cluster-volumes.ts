import type { CsiVolume } from '../model/cluster-volumes.js'
import type { Volume, VolumePublishStatus } from '../model/objects.js'
import type { View } from './schema.js'
import type { Tx } from './transaction.js'

export function csiVolumeOf(view: View, { id, spec, info }: Volume): CsiVolume {
  const secrets = (spec.Secrets ?? []).map(({ Key = '', Secret = '' }): [string, string] => [
    Key,
    Buffer.from(view.secrets.get(Secret)?.spec.Data ?? '', 'base64').toString(),
  ])
  return { id, spec, ...(info !== undefined && { info }), secrets: Object.fromEntries(secrets) }
}

export function publishStatusOn(volume: Volume, nodeId: string | undefined): VolumePublishStatus | undefined {
  return volume.publishStatus?.find((status) => status.nodeId === nodeId)
}

/** Sets a volume's publish status for one node. Omit `status` to remove the node's entry. */
export function setPublishStatus(tx: Tx, volume: Volume, nodeId: string, status?: VolumePublishStatus): void {
  const others = (volume.publishStatus ?? []).filter((other) => other.nodeId !== nodeId)
  tx.update('volumes', volume.id, { publishStatus: status === undefined ? others : [...others, status] })
}
