import { hasEnded } from '../../../src/model/volumes/volume-move.js'
import type { BackupState } from '../api/types.js'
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
  return ['ok', backup.sizeBytes === undefined ? 'checked' : 'saved']
}

export function volumesText({ volumes, leftOut = [] }: BackupState): string {
  return [...new Set([...volumes, ...leftOut])]
    .map((name) => (leftOut.includes(name) ? `${name} (not saved)` : name))
    .join(', ')
}

export interface DataRow extends BackupState {
  /** The other replicas that mount some of its volumes. */
  readonly sharedWith: readonly string[]
}

/** Lists each volume once, with a replica that saves it. If several do, a failure must not hide behind a success. */
export function dataRows(backups: readonly BackupState[]): readonly DataRow[] {
  const uses = backups.flatMap((backup) =>
    backup.volumes.map((volume) => {
      const saves = backup.schedule !== '' && !backup.leftOut?.includes(volume)
      return { backup, copy: `${backup.hostname} ${volume}`, rank: saves ? (backup.problem ? 0 : 1) : 2 }
    }),
  )
  const byCopy = group(
    uses.sort((a, b) => a.rank - b.rank),
    ({ copy }) => copy,
  )
  return backups.flatMap((backup) => {
    const listUsers = (volume: string) =>
      byCopy.get(`${backup.hostname} ${volume}`)?.map((use) => use.backup.name) ?? []
    const isOwn = (volume: string) => (listUsers(volume)[0] ?? backup.name) === backup.name
    const volumes = backup.volumes.filter(isOwn)
    const sharedWith = [...new Set(volumes.flatMap((volume) => listUsers(volume).slice(1)))]
    return volumes.length === 0
      ? []
      : { ...backup, volumes, leftOut: backup.leftOut?.filter(isOwn) ?? [], sharedWith }
  })
}
