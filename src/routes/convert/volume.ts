import type { Volume } from '../../model/objects.js'
import { canonical, ClusterVolumeSpecSchema } from '../../model/spec/index.js'
import { formatTime } from '../../model/time.js'
import { head, unlessEmpty } from './meta.js'

/**
 * Converts a cluster volume to Docker's JSON: an ordinary volume with an extra `ClusterVolume` field. `Status` reports
 * the volume plugin's errors, whereas dockerd only logs them. Shape: moby api/types/volume.
 */
export function toVolume(volume: Volume) {
  const { spec, info, publishStatus } = volume
  const { Name, Labels, Driver, ...clusterSpec } = spec
  const errors = [volume, ...(publishStatus ?? []), ...(volume.unconfirmed ?? [])].flatMap(
    ({ error }) => error ?? [],
  )
  return {
    ClusterVolume: {
      ...head(volume),
      Spec: canonical(ClusterVolumeSpecSchema, clusterSpec),
      ...unlessEmpty(
        'PublishStatus',
        publishStatus?.map(({ nodeId, state, publishContext }) => ({
          NodeID: nodeId,
          State: state,
          ...unlessEmpty('PublishContext', publishContext),
        })),
      ),
      ...(info !== undefined && {
        Info: {
          ...unlessEmpty('CapacityBytes', info.capacityBytes),
          ...unlessEmpty('VolumeContext', info.volumeContext),
          ...unlessEmpty('VolumeID', info.volumeId),
          ...unlessEmpty('AccessibleTopology', info.accessibleTopology),
        },
      }),
    },
    CreatedAt: formatTime(volume.createdAtMs),
    Driver: Driver.Name,
    Labels,
    Mountpoint: '',
    Name,
    Options: Driver.Options,
    Scope: 'global' as const,
    ...(errors.length > 0 && { Status: { Errors: errors } }),
  }
}
