// Shuts down the tasks of a service that a user has stopped. The service and its spec stay, so that it can start again.
// Within a stack, services stop in reverse `depends_on` order.
import type { Service, Task } from '../../model/objects.js'
import { runsNoTasks } from '../../model/services/releases.js'
import { isActiveTask, isDead, isLive, runsOnlyOnce } from '../../model/tasks/task-predicates.js'
import { TaskState } from '../../model/tasks/task-state.js'
import type { Tx, View } from '../../store/store.js'
import { isMigrating } from '../policy/completion.js'
import type { PlanStep } from './steps.js'
import { listRelatedServices } from './dependencies/related.js'
import { hasYetToEnd } from './status/service-state.js'

/**
 * Whether a stopped service must keep its tasks for now, because a service that depends on it is still shutting down.
 */
export function awaitsDependents(view: View, service: Service): boolean {
  const dependents = listRelatedServices(view, [service], 'dependents')
  // A service that is left over from an earlier deployment can form a cycle, whose members would wait forever.
  if (dependents.includes(service)) return false
  return dependents.some((dependent) => dependent.isStopped && hasYetToEnd(view, dependent))
}

/** Returns the steps that shut the tasks of a stopped service down. They stay as history, with their logs. */
export function planStop(tasks: readonly Task[]): readonly PlanStep[] {
  return tasks.filter(needsStop).map(({ id }) => ({ cost: 1, run: (tx) => stop(tx, id) }))
}

/** Whether a stop must shut the task down. A job's finished tasks keep their desired state. */
const needsStop = (task: Task) => isLive(task) || isActiveTask(task)

function stop(tx: Tx, id: string): void {
  const task = tx.tasks.get(id)
  const service = tx.services.get(task?.serviceId)
  if (task === undefined || service === undefined || !runsNoTasks(service) || !needsStop(task)) return
  // A rollback has marked the service as complete, and no user has stopped it.
  if (!service.isStopped && isMigrating(tx, service, task)) return
  tx.update('tasks', id, {
    desiredState: TaskState.Shutdown,
    // With the restart condition `none`, the task would not be replaced when the service starts again. `retry`
    // overrides that.
    ...(runsOnlyOnce(task) && !isDead(task) && { requested: { retry: true } }),
  })
}
