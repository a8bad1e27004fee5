// A job's last success says nothing about the data that its replica has got since.
import type { LocalVolume } from '../../../model/objects.js'
import type { View } from '../../../store/schema.js'
import { parseBackupSubject, type BackupPlan } from './plans.js'

/** Lists the data that a plan saves, but that its last backup lacks. Empty if it has made none. */
export function listUnsavedCopies(view: View, plan: BackupPlan): readonly LocalVolume[] {
  const { last, volumes = [] } = view.backups.get(plan.id) ?? {}
  if (plan.kind !== 'data' || last === undefined) return []
  const { subject = '', clusterMs = 0 } = last.snapshot ?? {}
  const savedMarkers = parseBackupSubject(subject)
  if (savedMarkers === undefined) return plan.copies.filter(({ source }) => !volumes.includes(source))

  return plan.copies.filter((copy) => {
    const savedId = savedMarkers.get(copy.source)
    if (savedId === undefined) return true
    const id = copy.marker?.id
    // A volume that was deleted and created again keeps its name, but has another marker.
    const isOtherDirectory = savedId !== '' && id !== undefined && id !== savedId
    return isOtherDirectory && !wasRestoredSince(view, copy, clusterMs)
  })
}

/** Restored files get a new marker too, but they come from a backup. */
function wasRestoredSince(view: View, { source, nodeId }: LocalVolume, clusterMs: number): boolean {
  return view.volumeMoves
    .unsorted()
    .filter(({ to, volumes }) => to.nodeId === nodeId && volumes.includes(source))
    .some(({ recovery }) => recovery !== undefined && recovery.sinceMs >= clusterMs)
}
