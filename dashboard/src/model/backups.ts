import { hasEnded } from '../../../src/model/volume-move.js'
import type { BackupState } from '../api/types.js'
import type { Mark } from './marks.js'

/** Returns the name of the service that has the data: `db` for the replica `db.1`. */
export const ownerOf = ({ name }: Pick<BackupState, 'name'>): string => name.replace(/\.\d+$/, '')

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
