import { hasEnded } from '../../../src/model/volumes/volume-move.js'
import type { BackupState, DrillState } from '../api/types.js'
import { group } from './group.js'
import type { Mark } from './marks.js'

/** Returns the name of the service that has the data: `db` for the replica `db.1`. */
export const getServiceName = ({ name }: Pick<BackupState, 'name'>): string => name.replace(/\.\d+$/, '')

export const isRestoring = ({ lastRestore }: BackupState): boolean =>
  lastRestore !== undefined && !hasEnded(lastRestore)

export function backupStatus(backup: BackupState): readonly [Mark, string] {
  const { schedule, nextRunAt, lost, problem, hasFailed, activity, lastSuccessAt } = backup
  if (isRestoring(backup)) return ['busy', 'restoring']
  if (lost.length > 0) return ['fail', 'data unavailable']
  if (schedule === '') return ['wait', 'no backup']
  if (nextRunAt === undefined) return ['pause', 'suspended']
  if (activity !== 'idle') return ['busy', activity]
  if (problem !== '') return ['fail', hasFailed ? 'failed' : 'overdue']
  if (backup.lastRestore?.state === 'failed') return ['fail', 'last restore failed']
  if (lastSuccessAt === undefined) return ['off', 'scheduled']
  if (backup.unsaved !== undefined) return ['wait', 'not all saved yet']
  return ['ok', backup.sizeBytes === undefined ? 'checked' : 'saved']
}

export function drillStatus({ checks, activity, failure, lastSuccess }: DrillState): readonly [Mark, string] {
  if (checks.length === 0) return ['off', 'no check']
  if (activity !== 'idle') return ['busy', activity]
  if (failure !== undefined) return ['fail', 'failed']
  return lastSuccess === undefined ? ['off', 'not run yet'] : ['ok', 'proven']
}

/**
 * Finds the backup that a problem of the past was about: the one with a failed run closest to that time.
 * @param serviceName undefined for the swarm's own jobs.
 */
export function findFailedBackup(
  backups: readonly BackupState[],
  serviceName: string | undefined,
  atMs: number,
): BackupState | undefined {
  const candidates = backups.filter((backup) =>
    serviceName === undefined ? backup.volumes.length === 0 : getServiceName(backup) === serviceName,
  )
  const failures = candidates.flatMap((backup) =>
    (backup.runs ?? [])
      .filter(({ result }) => result === 'failed')
      .map(({ startedAt, endedAt = startedAt }) => ({ backup, gapMs: Math.abs(Date.parse(endedAt) - atMs) })),
  )
  const [closest] = failures.sort((a, b) => a.gapMs - b.gapMs)
  return closest?.backup ?? (candidates.length === 1 ? candidates[0] : undefined)
}

export function formatVolumes({ volumes, leftOut = [], unsaved = [] }: BackupState): string {
  const describe = (name: string) => {
    if (leftOut.includes(name)) return `${name} (not saved)`
    return unsaved.includes(name) ? `${name} (no backup yet)` : name
  }
  return [...new Set([...volumes, ...leftOut])].map(describe).join(', ')
}

export interface DataRow extends BackupState {
  /** The other replicas that mount some of its volumes. */
  readonly sharedWith: readonly string[]
}

/**
 * Returns the rows of the table of data. A volume that several replicas mount appears only once, in the row of the
 * replica that `rankBackup` puts first.
 */
export function buildDataRows(backups: readonly BackupState[]): readonly DataRow[] {
  const mounts = backups.flatMap((backup) =>
    backup.volumes.map((volume) => ({ backup, volume, rank: rankBackup(backup, volume) })),
  )
  mounts.sort((a, b) => a.rank - b.rank)
  const mountsByVolume = group(mounts, ({ backup, volume }) => `${backup.hostname} ${volume}`)

  const rows: DataRow[] = []
  for (const backup of backups) {
    const listReplicas = (volume: string) => {
      const volumeMounts = mountsByVolume.get(`${backup.hostname} ${volume}`) ?? []
      return volumeMounts.map((mount) => mount.backup.name)
    }
    const belongsInRow = (volume: string) => {
      const [first = backup.name] = listReplicas(volume)
      return first === backup.name
    }

    const volumes = backup.volumes.filter(belongsInRow)
    if (volumes.length === 0) continue
    const leftOut = backup.leftOut?.filter(belongsInRow) ?? []
    const otherReplicas = volumes.flatMap((volume) => listReplicas(volume).slice(1))
    rows.push({ ...backup, volumes, leftOut, sharedWith: [...new Set(otherReplicas)] })
  }
  return rows
}

/** Ranks a backup with a problem first, so that a working one cannot hide it, and one that skips the volume last. */
function rankBackup(backup: BackupState, volume: string): number {
  const savesVolume = backup.schedule !== '' && !backup.leftOut?.includes(volume)
  if (!savesVolume) return 2
  return backup.problem ? 0 : 1
}
