// Protects a restored database dump. The label `skep.backup.before` names a command, such as pg_dump, that runs before
// each backup. After a restore, that command would overwrite the restored dump, and Skep cannot see whether the user
// has loaded the dump yet. So scheduled backups pause until the user requests one.
import { hasRestoredDump } from '../../../manager/data/leases.js'
import { addRecentRun } from '../../../manager/policy/recent-runs.js'
import type { VolumeMove } from '../../../model/objects.js'
import type { Tx, View } from '../../../store/store.js'
import type { BackupPlan } from './plans.js'

/** Whether a job's schedule is paused, because its data may be a restored dump that no backup has followed yet. */
export function keepsDump(view: View, plan: BackupPlan): boolean {
  if (plan.kind !== 'data') return false
  const restoresPlan = ({ to, volumes }: VolumeMove) =>
    plan.copies.some(({ source, nodeId }) => nodeId === to.nodeId && volumes.includes(source))
  return view.volumeMoves
    .unsorted()
    .some((move) => restoresPlan(move) && hasRestoredDump(view, plan.id, move))
}

/** Marks a job's due run as failed, without a retry, so that `skep status` reports the skipped backup. */
export function skipForDump(tx: Tx, id: string): void {
  const job = tx.backups.get(id)
  const { failure, dueSinceMs = tx.clusterMs } = job ?? {}
  const error = 'skep.backup.before could overwrite a restored dump: load that first'
  tx.update('backups', id, {
    isRequested: undefined,
    dueSinceMs,
    failure: { error, count: failure?.count ?? 1 },
    ...addRecentRun(tx, job ?? {}, { result: 'skipped', startedAtMs: tx.nowMs, error }),
  })
}
