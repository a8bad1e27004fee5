import type { Dependency } from '../../model/stacks/dependencies.js'
import type { Service, Task } from '../../model/objects.js'
import { isJob } from '../../model/services/service-mode.js'
import { isLostNode } from '../../model/nodes/node-absence.js'
import { isActiveTask } from '../../model/tasks/task-predicates.js'
import { TaskState } from '../../model/tasks/task-state.js'
import type { View } from '../../store/schema.js'

/** Whether the service is meant to end: it is a job, or another service waits for it to complete. */
export function mustComplete(view: Pick<View, 'services'>, service: Service): boolean {
  return isJob(service.spec) || isAwaited(view, service, 'completed')
}

/** Returns the services that must complete before a new release of this one starts, such as its `pre_start` hooks. */
export function listMigrations(
  view: Pick<View, 'services'>,
  { dependsOn = [] }: Service,
): readonly Service[] {
  return dependsOn
    .filter(({ condition, required }) => condition === 'completed' && required)
    .flatMap((dependency) => view.services.by('name', dependency.dependsOn.toLowerCase()))
    .filter(({ cron }) => cron === undefined)
}

/**
 * Whether the task is a deployed migration that has begun. No later deployment or rollback ends it, because that could
 * leave a database half migrated. Only a user's stop does.
 */
export function isMigrating(view: Pick<View, 'services' | 'nodes'>, service: Service, task: Task): boolean {
  if (service.compose === undefined || service.cron !== undefined || !mustComplete(view, service))
    return false
  const hasBegun = isActiveTask(task) && task.status.state >= TaskState.Starting
  return hasBegun && !task.status.isStopped && !isLostNode(view.nodes.get(task.nodeId))
}

/** Whether another service lists this one in `depends_on` with the given condition. */
export function isAwaited(
  view: Pick<View, 'services'>,
  { spec }: Service,
  condition: Dependency['condition'],
): boolean {
  return view.services.countBy('dependency', `${spec.Name} ${condition}`) > 0
}
