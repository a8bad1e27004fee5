import type { Task } from './objects.js'
import { isActiveTask, isServing } from './task-predicates.js'
import { TaskState } from './task-state.js'

/**
 * A service label. With `true`, Skep does not stop a task that is still starting: not because it is unhealthy, and not
 * for an automatic rollback. A database that is stopped in its first start keeps half a schema. `skep deploy` sets the
 * label on services with data.
 */
export const protectStartLabel = 'skep.start.protect'

type Labels = Readonly<Record<string, string>> | undefined

export function protectsStart(labels: Labels): boolean {
  return labels?.[protectStartLabel] === 'true'
}

/** Whether the task has the label, and its container has started but does not serve yet. */
export function isInProtectedStart(task: Task): boolean {
  const hasStarted = task.status.state >= TaskState.Starting
  return protectsStart(task.serviceAnnotations.labels) && hasStarted && isActiveTask(task) && !isServing(task)
}
