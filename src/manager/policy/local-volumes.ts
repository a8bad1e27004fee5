import { createHash } from 'node:crypto'
import { dataMountsOf, volumeKey, type VolumeName } from '../../model/local-volumes.js'
import type { LocalVolume, Task } from '../../model/objects.js'
import { mayRun } from '../../model/task-predicates.js'
import type { Tx, View } from '../../store/store.js'

/** Returns a local volume's records, one for each node that has a copy of the volume. */
export function copiesOf(view: Pick<View, 'localVolumes'>, volume: VolumeName): readonly LocalVolume[] {
  return view.localVolumes.by('volume', volumeKey(volume))
}

/** The record of a volume on one node. */
export function copyOn(
  view: Pick<View, 'localVolumes'>,
  volume: VolumeName,
  nodeId: string,
): LocalVolume | undefined {
  return view.localVolumes.get(copyId(volume, nodeId))
}

/** Returns a volume's record for one node. If it is missing, creates one that says only that the volume exists. */
export function ensureCopy(tx: Tx, { type, source }: VolumeName, nodeId: string): LocalVolume {
  const id = copyId({ type, source }, nodeId)
  const hostname = tx.nodes.get(nodeId)?.description?.Hostname || nodeId
  return (
    tx.localVolumes.get(id) ??
    tx.create('localVolumes', {
      id,
      type,
      source,
      nodeId,
      hostname,
      users: [],
      leftBy: [],
      stamp: { atMs: 0 },
    })
  )
}

/** Whether no task has used the volume, and no user has said where it is. The leader must then ask the nodes. */
export function isUnknown(view: Pick<View, 'localVolumes'>, volume: VolumeName): boolean {
  return copiesOf(view, volume).every(({ isFound }) => isFound)
}

/** Takes a copy away from its replicas. The record stays, so that no task starts on these old files by accident. */
export function retireCopy(tx: Tx, { id, oldSinceMs = tx.nowMs }: LocalVolume): void {
  tx.update('localVolumes', id, {
    users: [],
    leftBy: [],
    oldSinceMs,
    isFound: undefined,
    isUnconfirmed: undefined,
    hold: undefined,
  })
}

/** Marks all local data of a swarm that was restored from a backup. Its hosts may be new, and empty. */
export function doubtLocalData(tx: Tx): void {
  for (const { id, users } of tx.localVolumes.list())
    if (users.length > 0) tx.update('localVolumes', id, { isUnconfirmed: true })
}

/** Keeps the stamps that a task's node has reported, if they are newer than the recorded ones. */
export function recordStamps(tx: Tx, task: Task): void {
  if (task.nodeId === undefined) return
  for (const mount of dataMountsOf(task)) {
    const copy = copyOn(tx, mount, task.nodeId)
    const stamp = task.status.stamps?.find(({ index }) => index === mount.index)?.stamp
    if (copy !== undefined && stamp !== undefined && stamp.atMs > (copy.stamp?.atMs ?? 0))
      tx.update('localVolumes', copy.id, { stamp })
  }
}

/** Returns the tasks on a node that mount the volume and may still be running. */
export function tasksUsing(view: Pick<View, 'tasks'>, volume: VolumeName, nodeId: string): readonly Task[] {
  return view.tasks
    .by('localVolume', volumeKey(volume))
    .filter((task) => task.nodeId === nodeId && mayRun(task))
}

/** If the task is barred from using one of its volumes on this node, returns the reason (`LocalVolume.hold`). */
export function holdOn(view: Pick<View, 'localVolumes'>, task: Task, nodeId: string): string | undefined {
  return dataMountsOf(task).flatMap((mount) => copyOn(view, mount, nodeId)?.hold ?? [])[0]
}

function copyId(volume: VolumeName, nodeId: string): string {
  return createHash('sha256')
    .update(`${nodeId} ${volumeKey(volume)}`)
    .digest('hex')
    .slice(0, 25)
}
