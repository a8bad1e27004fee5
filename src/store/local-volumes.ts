import { createHash } from 'node:crypto'
import { dataMountsOf, volumeKey, type VolumeName } from '../model/local-volumes.js'
import type { LocalVolume, Task } from '../model/objects.js'
import { TaskState } from '../model/task-state.js'
import type { View } from './schema.js'
import type { Tx } from './transaction.js'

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

/** Returns a volume's record for one node. Creates the record if it is missing, with no task slot assigned. */
export function ensureCopy(tx: Tx, { type, source }: VolumeName, nodeId: string): LocalVolume {
  const id = copyId({ type, source }, nodeId)
  const hostname = tx.nodes.get(nodeId)?.description?.Hostname || nodeId
  return (
    tx.localVolumes.get(id) ??
    tx.create('localVolumes', { id, type, source, nodeId, hostname, users: [], leftBy: [] })
  )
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

/** Whether the task may be running: it is assigned to a node, and that node has not reported that it has ended. */
export function mayRun({ status }: Task): boolean {
  return status.state >= TaskState.Assigned && status.state <= TaskState.Running
}

function copyId(volume: VolumeName, nodeId: string): string {
  return createHash('sha256')
    .update(`${nodeId} ${volumeKey(volume)}`)
    .digest('hex')
    .slice(0, 25)
}
