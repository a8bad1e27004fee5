// A job's last success says nothing about the data that its replica has got since.
import { parseSubject } from '../../model/backups/backup-subject.js'
import type { BackupJob, LocalVolume } from '../../model/objects.js'
import type { View } from '../../store/schema.js'

export function isInLastBackup(view: View, { last, volumes }: BackupJob, copy: LocalVolume): boolean {
  if (last === undefined) return false
  const { subject, clusterMs = 0 } = last.snapshot ?? {}
  const savedMarkers = parseSubject(subject)
  if (savedMarkers === undefined) return volumes.includes(copy.source)

  const savedId = savedMarkers.get(copy.source)
  if (savedId === undefined) return false
  const id = copy.marker?.id
  // A volume that was deleted and created again keeps its name, but has another marker.
  const isOtherDirectory = savedId !== '' && id !== undefined && id !== savedId
  return !isOtherDirectory || wasRestoredSince(view, copy, clusterMs)
}

/** Restored files get a new marker too, but they come from a backup. */
function wasRestoredSince(view: View, { source, nodeId }: LocalVolume, clusterMs: number): boolean {
  return view.volumeMoves
    .unsorted()
    .filter(({ to, volumes }) => to.nodeId === nodeId && volumes.includes(source))
    .some(({ recovery }) => recovery !== undefined && recovery.sinceMs >= clusterMs)
}
