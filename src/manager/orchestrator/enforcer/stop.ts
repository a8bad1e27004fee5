import { TaskState } from '../../../model/task-state.js'
import type { Tx } from '../../../store/transaction.js'

/**
 * Tells a task to stop, and records the reason so that later status reports do not overwrite it.
 * @param enforcer the caller's name in the task's status message, such as `constraint enforcer`.
 */
export function stopTask(tx: Tx, taskId: string, enforcer: string, reason: string): void {
  const task = tx.tasks.get(taskId)
  if (task === undefined) return
  tx.update('tasks', taskId, {
    desiredState: TaskState.Shutdown,
    stopReason: reason,
    status: { ...task.status, message: `task rejected by ${enforcer}`, err: reason },
  })
}
