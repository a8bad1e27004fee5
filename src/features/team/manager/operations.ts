// Stack copies and drills as operations. `copy-loop.ts` and `drill-loop.ts` run them.
import type { RecordedKind } from '../../../manager/operations/kind.js'
import type { Drill, drillSteps, OperationStatus, OperationStep, StackCopy } from '../../../model/objects.js'
import { done, getOperationId, running, undone } from '../../../model/operations/operations.js'

export const copyKind: RecordedKind = {
  list: (view) =>
    view.stackCopies
      .list()
      .filter(({ state }) => state !== 'removed')
      .map((copy) => ({
        id: getOperationId('copy', copy.id),
        kind: 'copy',
        subject: copy.id,
        status: describeCopy(copy),
        childIds: copy.restores.map(({ moveId }) => moveId),
        updatedAtMs: copy.updatedAtMs,
      })),
}

function describeCopy({ state, original, error, obstacle }: StackCopy): OperationStatus {
  if (state === 'clearing') return running('preparing', 'Deleting its former data', obstacle)
  if (state === 'restoring') return running('copying', `Restoring the backups of ${original}`)
  if (state === 'removing') return running('undoing', 'Deleting its volumes', obstacle)
  if (state === 'failed') return undone(`It cannot be deployed, and its name stays taken: ${error}`)
  return done(`It is a copy of ${original}`)
}

const steps: Readonly<Record<(typeof drillSteps)[number], OperationStep>> = {
  restoring: 'copying',
  deploying: 'starting',
  checking: 'checking',
  removing: 'finishing',
}

/** Lists the latest drill of each stack. */
export const drillKind: RecordedKind = {
  list: (view) =>
    view.drills.list().flatMap((drill) => {
      const { id: subject, run, updatedAtMs } = drill
      const status = describeDrill(drill)
      if (status === undefined) return []
      const childIds = run ? [getOperationId('copy', run.copyName)] : []
      return { id: getOperationId('drill', subject), kind: 'drill', subject, status, childIds, updatedAtMs }
    }),
}

function describeDrill({ id, run, isRequested, failure, lastSuccess }: Drill): OperationStatus | undefined {
  if (run !== undefined) return running(steps[run.step], `${id}: ${run.step}`)
  if (isRequested) return running('waiting', `${id}: waiting`)
  if (failure !== undefined) return undone(`The backups are not proven: ${failure.error}`)
  return lastSuccess && done('The backups are proven')
}
