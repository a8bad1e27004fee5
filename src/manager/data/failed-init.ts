// Remembers the data that a failed first start has left half written. See DESIGN.md.
import { listTaskMounts, replicaName } from '../../model/volumes/local-volumes.js'
import type { MountMarker, Task } from '../../model/objects.js'
import { isDead, isOpeningPorts, isPortless, runsAsDesired } from '../../model/tasks/task-predicates.js'
import type { Tx } from '../../store/store.js'
import { findCopy } from './copies.js'

/**
 * Sets or clears `LocalVolume.failedInit` after a report of the task's node.
 * @param before the task before that report, unless its data had no record until now.
 */
export function recordInit(tx: Tx, task: Task, before?: Task): void {
  if (before !== undefined && isDead(before)) return
  const replica = replicaName(task)
  for (const { index, init } of task.status.data?.markers ?? []) {
    const mount = init && listTaskMounts(task).find((mount) => mount.index === index)
    const copy = mount && findCopy(tx, mount, task.nodeId ?? '')
    if (!copy?.users.includes(replica)) continue
    if (init === 'failed') tx.update('localVolumes', copy.id, { failedInit: { taskId: task.id, replica } })
    else if (copy.failedInit?.replica === replica)
      tx.update('localVolumes', copy.id, { failedInit: undefined })
  }
}

/** Whether the task is a new database that has yet to open its port. Without a health check, it counts as running. */
export function runsInit(task: Task): boolean {
  const markers = task.status.data?.markers ?? []
  // A client with the database's image has such a directory too, but leaves it empty.
  const isUnfinished = ({ init, marker }: MountMarker) =>
    init === 'begun' && (isOpeningPorts(task) || (isPortless(task) && marker.hasFiles))
  return runsAsDesired(task) && markers.some(isUnfinished)
}
