import { madeAtMs, type Service, type Task } from '../../../model/objects.js'
import { hasCompleted } from '../../../model/task-predicates.js'
import type { View } from '../../../store/schema.js'
import { shouldRestart, stableMs } from '../restart-policy.js'
import { newestTask } from '../slot.js'

/**
 * Whether a task that exited with code 0 during an update counts as a success, as a database migration should. Docker
 * treats every early exit as a failure. Skep accepts it if the task is not restarted, and either the service was not
 * serving before the update (so the exit does not take it down) or another service waits for it to complete.
 * @param slotTasks all tasks in the same slot.
 */
export function hasDoneItsWork(
  view: View,
  service: Service,
  task: Task,
  slotTasks: readonly Task[],
): boolean {
  if (!hasCompleted(task) || shouldRestart(task)) return false
  const { slots = 1, idle = 0 } = service.updateStatus?.rollout ?? {}
  return idle >= slots || (slots === 1 && replacesFailing(task, slotTasks)) || isAwaited(view, service)
}

/**
 * Whether `task` replaces a task that was in a crash loop. A crash-looping task is RUNNING for moments at a time, but
 * does not count as serving.
 */
function replacesFailing(task: Task, slotTasks: readonly Task[]): boolean {
  const former = newestTask(slotTasks.filter(({ specVersion }) => specVersion !== task.specVersion))
  if (former === undefined) return false
  return (former.restart?.quickFailures ?? 0) > 0 && madeAtMs(task) - madeAtMs(former) < stableMs
}

function isAwaited(view: View, { spec }: Service): boolean {
  return view.services
    .list()
    .flatMap(({ dependsOn = [] }) => dependsOn)
    .some(({ dependsOn, condition }) => dependsOn === spec.Name && condition === 'completed')
}
