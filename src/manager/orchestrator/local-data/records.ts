import {
  dataMountsOf,
  isCurrent,
  serviceOfUser,
  userOf,
  volumeKey,
  type VolumeName,
} from '../../../model/local-volumes.js'
import type { LocalVolume, Task } from '../../../model/objects.js'
import type { Tx, View } from '../../../store/store.js'
import { copyOn, ensureCopy, recordStamps } from '../../policy/local-volumes.js'
import {
  copyUsedBy,
  hasStarted,
  isNonLocal,
  isUnrecorded,
  nonLocalMounts,
  stickinessOf,
  inheritsData,
} from '../../policy/stickiness.js'
import { isLostNode } from '../node.js'
import { newestTask, placeKey } from '../slot.js'

/** The store records which node holds each local volume. This limits the records of volumes that nothing mounts. */
export const maxUnusedRecords = 10_000
/** A volume's record lists the task slots that use it. This limits how many slots of removed services stay listed. */
export const maxRemovedUsers = 100

/** Records which node holds a task's local data, as soon as that is known. The task may already be deleted. */
export function recordTask(tx: Tx, task: Task): void {
  const { nodeId } = task
  if (nodeId === undefined) return
  // The store tracks only volumes whose data is on the node's own disk, so stop tracking any that the node reports as
  // not local. Such a record either predates the node's report, or its path has since moved to NFS.
  for (const mount of isSuperseded(tx, task) ? [] : nonLocalMounts(task)) {
    const copy = copyOn(tx, mount, nodeId)
    if (copy !== undefined && copy.hold === undefined) tx.remove('localVolumes', copy.id)
  }
  if (!isUnrecorded(tx, task)) return
  if (!hasStarted(task) && !isLostNode(tx.nodes.get(nodeId))) return
  for (const volume of volumesToRecord(tx, task)) bind(tx, task, volume, nodeId)
  recordStamps(tx, task)
  if (tx.tasks.get(task.id) !== undefined) tx.update('tasks', task.id, { volumesRecorded: true })
}

function volumesToRecord(view: View, task: Task): readonly VolumeName[] {
  if (isSuperseded(view, task)) return []
  const mounts = dataMountsOf(task)
  const { localMounts } = task.status
  if (localMounts !== undefined) return mounts.filter(({ index }) => localMounts.includes(index))
  // Even if the task was never reported as started, its node may have started it just before going down. With
  // `skep.sticky=require`, play safe and assume that the task wrote data there.
  // A task that reported an obstacle was still waiting.
  if (!hasStarted(task) && (stickinessOf(view, task) !== 'require' || task.status.err !== undefined))
    return []
  return mounts.filter((mount) => !isNonLocal(view, volumeKey(mount)))
}

function isSuperseded(view: View, task: Task): boolean {
  if (task.serviceId === undefined) return false
  const started = view.tasks.by('slot', placeKey(task.serviceId, { slot: task.slot })).filter(hasStarted)
  return newestTask([task, ...started]) !== task
}

/** Records that the task's slot now uses the volume on this node, and no longer the one on its previous node. */
function bind(tx: Tx, task: Task, volume: VolumeName, nodeId: string): void {
  const user = userOf(task)
  const former = copyUsedBy(tx, user, volumeKey(volume))
  if (former?.nodeId === nodeId) return
  const without = (users: readonly string[]) => users.filter((other) => other !== user)
  const including = (users: readonly string[]) => trimmed(tx, [...without(users), user])
  if (former !== undefined) {
    const users = without(former.users)
    const oldSinceMs = users.length === 0 ? tx.nowMs : undefined
    tx.update('localVolumes', former.id, { users, leftBy: including(former.leftBy), oldSinceMs })
  }
  const known = copyOn(tx, volume, nodeId)
  const copy = ensureCopy(tx, volume, nodeId)
  const others = copy.users.filter((other) => former !== undefined || !inheritsData(tx, task, other))
  // The stamp of an old or found copy does not describe what this task uses. If the node reports no new one, it cannot
  // see the path, or was lost before the task started.
  const isUsed = known !== undefined && isCurrent(known) && known.isFound !== true
  const wasImported = hasStarted(task) && task.status.localMounts === undefined
  tx.update('localVolumes', copy.id, {
    users: including(others),
    leftBy: without(copy.leftBy),
    oldSinceMs: undefined,
    isFound: undefined,
    ...(!isUsed && !wasImported && { stamp: undefined }),
  })
}

/**
 * Shortens the list of task slots that have used a volume. Keeps all slots of existing services, but only the newest
 * `maxRemovedUsers` slots of removed services.
 */
function trimmed(view: View, users: readonly string[]): readonly string[] {
  const removed = users.filter(
    (user) => view.services.countBy('name', serviceOfUser(user).toLowerCase()) === 0,
  )
  const surplus = new Set(removed.slice(0, -maxRemovedUsers))
  return users.filter((user) => !surplus.has(user))
}

/** Returns the volume records to delete: the oldest unused ones, if there are more than `maxUnusedRecords`. */
export function surplusRecords(view: View): readonly LocalVolume[] {
  if (view.localVolumes.size <= maxUnusedRecords) return []
  return view.localVolumes
    .list()
    .filter((copy) => isUnused(view, copy))
    .sort((a, b) => a.version - b.version)
    .slice(0, -maxUnusedRecords)
}

/** Whether no service or task mounts the volume, and no volume move is in progress for it. */
export function isUnused({ services, tasks }: View, copy: LocalVolume): boolean {
  const key = volumeKey(copy)
  return (
    copy.hold === undefined && services.countBy('localVolume', key) + tasks.countBy('localVolume', key) === 0
  )
}
