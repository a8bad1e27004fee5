import { fieldGroup } from '../field-group.js'
import type { DataMarker, LocalVolume, Outage, VolumeMove } from '../objects.js'
import type { VolumeLock } from '../volumes/lock.js'

export type OldMarker = DataMarker & { readonly retiredAtMs?: number }

/** The extended attribute in which directories that no task has used since still have their marker. */
export const oldMarkerAttribute = 'trusted.skep.stamp'

export const upgradeMarkerText = (text: string): string => text.replace(' retired=', ' old=')

export function upgradeMarker({ retiredAtMs, ...marker }: OldMarker): DataMarker {
  return { ...fieldGroup({ oldSinceMs: retiredAtMs }), ...marker }
}

interface OldLocalVolume extends Omit<LocalVolume, 'mountedBy'>, Partial<Pick<LocalVolume, 'mountedBy'>> {
  readonly stamp?: OldMarker
  readonly hold?: VolumeLock | string
  readonly leaseMs?: number
  readonly leftBy?: readonly string[]
}

export function upgradeLocalVolume({
  stamp,
  hold,
  leaseMs,
  leftBy: _leftBy,
  ...copy
}: OldLocalVolume): LocalVolume {
  // A text names no owner. `manager/data/lock-loop.ts` finds the move, or releases the lock.
  const lock: VolumeLock | undefined =
    typeof hold === 'string' ? { kind: 'move', ownerId: '', target: copy.hostname } : hold
  return {
    // The leader fills this in from the running tasks, because `upgradeTask` has it record them again.
    mountedBy: [],
    ...fieldGroup({
      marker: stamp && upgradeMarker(stamp),
      lock,
      lease: leaseMs === undefined ? undefined : { delayMs: leaseMs, holders: copy.users },
    }),
    ...copy,
  }
}

interface OldVolumeMove extends Omit<VolumeMove, 'setAsideVolumes' | 'failover'> {
  readonly setAsideVolumes?: readonly string[]
  readonly backups?: readonly string[]
  readonly failover?: true | Outage
}

export function upgradeVolumeMove({ backups = [], failover, ...move }: OldVolumeMove): VolumeMove {
  return {
    setAsideVolumes: backups,
    ...fieldGroup({ failover: failover && true, outage: failover === true ? undefined : failover }),
    ...move,
  }
}
