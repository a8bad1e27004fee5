// Backups, and the recoveries after restores, as operations. `backup-loop.ts` and `restore-loop.ts` run them.
import { skipFailing } from '../../../env/error-boundary.js'
import { listLackingVolumes } from '../../../manager/data/moves.js'
import type { RecordedKind } from '../../../manager/operations/kind.js'
import type {
  BackupJob,
  BackupRun,
  OperationStatus,
  OperationStep,
  RestoreRecovery,
} from '../../../model/objects.js'
import { done, getOperationId, running, undone } from '../../../model/operations/operations.js'
import { listBackupPlans } from './plans.js'

const steps: Readonly<Record<BackupRun['step'], OperationStep>> = {
  preparing: 'preparing',
  copying: 'copying',
  stopping: 'stopping',
  'copying changes': 'copying',
  finishing: 'finishing',
}

/** Lists the latest run of each job. */
export const backupKind: RecordedKind = {
  list: (view) =>
    listBackupPlans(view, skipFailing).flatMap(({ id: subject }) => {
      const job = view.backups.get(subject)
      const status = job && describeBackup(job)
      if (job === undefined || status === undefined) return []
      const { run, updatedAtMs } = job
      const id = getOperationId('backup', subject)
      return { id, kind: 'backup', subject, status, updatedAtMs, ...(run && { progress: run }) }
    }),
}

function describeBackup({ id, run, isRequested, failure, last }: BackupJob): OperationStatus | undefined {
  if (run !== undefined) return running(steps[run.step], `${id}: ${run.step}`)
  if (isRequested) return running('waiting', `${id}: waiting`)
  if (failure !== undefined) return undone(`The earlier backups stay: ${failure.error}`)
  return last && done('The last run has succeeded')
}

export const recoveryKind: RecordedKind = {
  list: (view) =>
    view.volumeMoves.list().flatMap((move) => {
      const { recovery, restore: { replica: subject = '' } = {}, updatedAtMs } = move
      if (recovery === undefined) return []
      const status = describeRecovery(subject, recovery, listLackingVolumes(view, move))
      return { id: getOperationId('recovery', move.id), kind: 'recovery', subject, status, updatedAtMs }
    }),
}

function describeRecovery(
  replica: string,
  { step, awaited = replica, obstacle }: RestoreRecovery,
  lacking: readonly string[],
): OperationStatus {
  if (step === 'ended')
    return done(obstacle ? `It has its data, but its new backup has failed: ${obstacle}` : 'It has its data')
  if (lacking.length > 0) return running('waiting', `Waiting for ${lacking.join(' and ')}`)
  if (step === 'deferred') return running('waiting', "Waiting for 'skep backup take-over'")
  if (step === 'saving') return running('finishing', `Making a new backup of ${replica}`)
  return running('starting', `Waiting for ${awaited}`, obstacle)
}
