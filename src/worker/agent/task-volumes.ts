import { abortable } from '../../env/abortable.js'
import type { AttachedVolume } from '../../model/cluster-volumes.js'
import { errorText } from '../../model/errors.js'
import type { NodeCsi } from '../../features/csi/worker/node-csi.js'
import { TaskError, type AssignedTask } from '../executor/interface.js'

export function usesVolume({ volumes = [] }: AssignedTask, volumeId: string): boolean {
  return volumes.some(({ id }) => id === volumeId)
}

export function attachedVolumesOf({ clusterVolumes }: AssignedTask): readonly AttachedVolume[] {
  return clusterVolumes !== undefined && 'attached' in clusterVolumes ? clusterVolumes.attached : []
}

/** Whether `other` uses a cluster volume of `task` that allows only one writer. */
export function competeForVolume(task: AssignedTask, other: AssignedTask): boolean {
  return attachedVolumesOf(task).some(
    ({ id, spec }) => usesVolume(other, id) && !['all', 'readonly'].includes(spec.AccessMode?.Sharing ?? ''),
  )
}

/**
 * Mounts a task's cluster volumes. If they are not attached to the node yet, this blocks until `signal` aborts. The
 * `TaskManager` aborts and retries this step whenever the volumes change.
 * @throws {TaskError} with the CSI plugin's error message, marked as temporary.
 */
export async function mountVolumes(csi: NodeCsi, task: AssignedTask, signal: AbortSignal): Promise<void> {
  const { clusterVolumes } = task
  if (clusterVolumes === undefined) return abortable(signal, new Promise(() => undefined))
  if ('error' in clusterVolumes) throw new TaskError(clusterVolumes.error, { temporary: true })
  for (const volume of clusterVolumes.attached) {
    await csi.mount(volume, signal).catch((error: unknown) => {
      const text = `cannot mount cluster volume ${volume.spec.Name}: ${errorText(error)}`
      throw new TaskError(text, { temporary: true, cause: error })
    })
  }
}
