import type { Task } from '../../model/objects.js'
import { oneOffLabel } from '../../model/services/one-off.js'
import { runsOnlyOnce, isDead } from '../../model/tasks/task-predicates.js'
import { TaskState } from '../../model/tasks/task-state.js'
import type { Tx } from '../../store/transaction.js'

/**
 * Tells a task to stop. The reason is also saved in `stopReason`, where later status reports cannot overwrite it.
 * @param enforcer who is stopping the task, such as `constraint enforcer`. It appears in the task's status message.
 */
export function stopTask(tx: Tx, taskId: string, enforcer: string, reason: string): void {
  const task = tx.tasks.get(taskId)
  if (task === undefined) return
  tx.update('tasks', taskId, {
    desiredState: TaskState.Shutdown,
    requested: { stopReason: reason },
    status: { ...task.status, message: `task rejected by ${enforcer}`, err: reason },
  })
}

/** Marks a task as ORPHANED, because its node will never report the task's end. */
export function orphanTask(tx: Tx, taskId: string, message: string): void {
  const task = tx.tasks.get(taskId)
  if (task === undefined || isDead(task)) return
  tx.update('tasks', taskId, {
    status: { ...task.status, state: TaskState.Orphaned, timestampMs: tx.nowMs, message },
  })
}

/**
 * Stops a task that is not at fault, for example so that Skep can work on its volume. The task is replaced even if its
 * restart condition is `none`, unless it is a one-off command.
 */
export function interruptTask(tx: Tx, task: Task, reason: string, enforcer = 'volume enforcer'): void {
  stopTask(tx, task.id, enforcer, reason)
  if (runsOnlyOnce(task) && !(oneOffLabel in task.serviceAnnotations.labels) && tx.tasks.get(task.id))
    tx.update('tasks', task.id, { requested: { retry: true } })
}
