import { madeAtMs, type Service, type Task } from '../../../model/objects.js'
import { TaskState } from '../../../model/task-state.js'
import type { View } from '../../../store/schema.js'
import { shouldRestart, stableMs } from '../restart-policy.js'
import { newestTask } from '../slot.js'

/**
 * Whether to count a task that exited with 0 during an update as a success, as for a database migration. Docker treats
 * every early exit as a failure. Skep does so only if the task replaces one that was serving, because the service is
 * then down.
 * @param slotTasks all tasks in the same slot.
 */
export function hasDoneItsWork(
  view: View,
  service: Service,
  task: Task,
  slotTasks: readonly Task[],
): boolean {
  if (task.status.state !== TaskState.Complete || shouldRestart(task)) return false
  const { slots = 1, idle = 0 } = service.updateStatus?.rollout ?? {}
  return idle >= slots || (slots === 1 && replacesFailing(task, slotTasks)) || isAwaited(view, service)
}

/**
 * Whether the task's predecessor was in a crash loop. Such a task is briefly RUNNING, but is not considered serving.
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
