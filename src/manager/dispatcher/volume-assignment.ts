import type { AssignedTask } from '../../model/assigned-task.js'
import type { AttachedVolume } from '../../model/cluster-volumes.js'
import type { Task } from '../../model/objects.js'
import { isDead } from '../../model/task-predicates.js'
import { csiVolumeOf, doubtAbout, publishStatusOn } from '../policy/cluster-volumes.js'
import type { View } from '../../store/store.js'

/** Returns the cluster volumes to send to a task's node. They include secrets, so a task that has ended gets none. */
export function volumeAssignment(view: View, task: Task): AssignedTask['clusterVolumes'] {
  if (task.volumes === undefined || isDead(task)) return undefined
  const attached: AttachedVolume[] = []
  for (const { id, source } of task.volumes) {
    const volume = view.volumes.get(id)
    if (volume === undefined) return { error: `cluster volume ${source} was removed by force` }
    const doubt = doubtAbout(view, volume)
    if (doubt !== undefined) return { error: `cluster volume ${volume.spec.Name} ${doubt.text}` }
    const { state, publishContext = {}, error } = publishStatusOn(volume, task.nodeId) ?? {}
    if (error !== undefined) return { error: `cannot attach cluster volume ${volume.spec.Name}: ${error}` }
    if (state === 'published') attached.push({ ...csiVolumeOf(view, volume), publishContext })
  }
  return attached.length === task.volumes.length ? { attached } : undefined
}
