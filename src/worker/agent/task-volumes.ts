import type { AttachedVolume } from '../../model/volumes/cluster-volumes.js'
import { type AssignedTask } from '../executor/interface.js'

export function usesVolume({ assignment }: AssignedTask, volumeId: string): boolean {
  return (assignment?.volumes ?? []).some(({ id }) => id === volumeId)
}

export function listAttachedVolumes({ clusterVolumes }: AssignedTask): readonly AttachedVolume[] {
  return clusterVolumes !== undefined && 'attached' in clusterVolumes ? clusterVolumes.attached : []
}

/** Whether `other` uses a cluster volume of `task` that allows only one writer. */
export function competeForVolume(task: AssignedTask, other: AssignedTask): boolean {
  return listAttachedVolumes(task).some(
    ({ id, spec }) => usesVolume(other, id) && !['all', 'readonly'].includes(spec.AccessMode?.Sharing ?? ''),
  )
}
