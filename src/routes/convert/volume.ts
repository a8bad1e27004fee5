import type { Volume } from '../../model/objects.js'
import { canonicalize, ClusterVolumeSpecSchema } from '../../model/spec/index.js'
import { formatTime } from '../../model/text/time.js'
import { toMetaFields, omitEmpty } from './meta.js'

/**
 * Converts a cluster volume to Docker's JSON: an ordinary volume with an extra `ClusterVolume` field. `Status` reports
 * the volume plugin's errors, whereas dockerd only logs them. Shape: moby api/types/volume.
 */
export function toVolume(volume: Volume) {
  const { spec, info, publishStatus } = volume
  const { Name, Labels, Driver, ...clusterSpec } = spec
  const records = [volume, ...(publishStatus ?? []), ...(volume.unconfirmed ?? [])]
  const errors = records.map(({ error }) => error).filter((error) => error !== undefined)
  const PublishStatus = publishStatus?.map(({ nodeId, state, publishContext }) => ({
    NodeID: nodeId,
    State: state,
    ...omitEmpty({ PublishContext: publishContext }),
  }))
  return {
    ClusterVolume: {
      ...toMetaFields(volume),
      Spec: canonicalize(ClusterVolumeSpecSchema, clusterSpec),
      ...omitEmpty({ PublishStatus }),
      Info:
        info &&
        omitEmpty({
          CapacityBytes: info.capacityBytes,
          VolumeContext: info.volumeContext,
          VolumeID: info.volumeId,
          AccessibleTopology: info.accessibleTopology,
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
