// Helpers for the cluster (CSI) volumes of a task.
import type { AttachedVolume } from '../../model/volumes/cluster-volumes.js'
import { type AssignedTask } from '../executor/interface.js'

export function usesVolume({ assignment }: AssignedTask, volumeId: string): boolean {
  return (assignment?.volumes ?? []).some(({ id }) => id === volumeId)
}

/** Returns the task's cluster volumes once they are attached to this node. Until then, the list is empty. */
export function listAttachedVolumes({ clusterVolumes }: AssignedTask): readonly AttachedVolume[] {
  return clusterVolumes !== undefined && 'attached' in clusterVolumes ? clusterVolumes.attached : []
}

/** Whether `other` uses a cluster volume of `task` that allows only one writer. */
export function competeForVolume(task: AssignedTask, other: AssignedTask): boolean {
  return listAttachedVolumes(task).some(
    ({ id, spec }) => usesVolume(other, id) && !['all', 'readonly'].includes(spec.AccessMode?.Sharing ?? ''),
  )
}
