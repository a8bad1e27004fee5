import type { Task } from '../../model/objects.js'
import { isActivePassive } from '../../model/services/active-passive.js'
import { runsAsDesired } from '../../model/tasks/task-predicates.js'
import type { View } from '../../store/schema.js'

/** Whether an active task must go on, because the passive one runs, and can take over only once it is in sync. */
export function awaitsHandover(view: View, task: Task): boolean {
  if (task.replicaRole !== 'active' || task.skipsHandover) return false
  const labelsNow = view.services.get(task.serviceId)?.spec.Labels
  if (!isActivePassive(task.serviceAnnotations.labels) || !isActivePassive(labelsNow)) return false
  return view.tasks
    .by('service', task.serviceId)
    .some((other) => other.slot !== task.slot && runsAsDesired(other) && other.replicaRole !== 'in-sync')
}
