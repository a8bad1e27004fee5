// If the first start of a database fails halfway, its directory is no longer empty, so later starts skip the init
// scripts and run on incomplete data. This file marks such a volume (`LocalVolume.failedInit`), so that the status can
// report it. See DESIGN.md.
import { listTaskMounts, replicaName } from '../../model/volumes/local-volumes.js'
import type { MountMarker, Task } from '../../model/objects.js'
import { isDead, isOpeningPorts, isPortless, runsAsDesired } from '../../model/tasks/task-predicates.js'
import type { Tx } from '../../store/store.js'
import { findCopy } from './copies.js'

/**
 * Sets or clears `LocalVolume.failedInit` after a report of the task's node.
 * @param before the task as it was before that report. Omitted when the task's data is first recorded.
 */
export function recordInit(tx: Tx, task: Task, before?: Task): void {
  if (before !== undefined && isDead(before)) return
  const replica = replicaName(task)
  for (const { index, init } of task.status.data?.markers ?? []) {
    if (init === undefined) continue
    const mount = listTaskMounts(task).find((mount) => mount.index === index)
    if (mount === undefined) continue
    const copy = findCopy(tx, mount, task.nodeId ?? '')
    if (!copy?.users.includes(replica)) continue
    if (init === 'failed') tx.update('localVolumes', copy.id, { failedInit: { taskId: task.id, replica } })
    else if (copy.failedInit?.replica === replica)
      tx.update('localVolumes', copy.id, { failedInit: undefined })
  }
}

/** Whether the task is a new database that is still initializing. Without a health check, it is RUNNING even then. */
export function runsInit(task: Task): boolean {
  const markers = task.status.data?.markers ?? []
  // A client that uses the database's image also has a data directory, but leaves it empty.
  const isUnfinished = ({ init, marker }: MountMarker) =>
    init === 'begun' && (isOpeningPorts(task) || (isPortless(task) && marker.hasFiles))
  return runsAsDesired(task) && markers.some(isUnfinished)
}
