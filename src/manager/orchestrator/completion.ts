import type { Service, Task } from '../../model/objects.js'
import { hasCompleted } from '../../model/task-predicates.js'
import type { View } from '../../store/schema.js'
import { mustComplete } from '../policy/completion.js'
import { shouldRestart } from './restart-policy.js'

/** Whether the task of a service that is meant to end has exited with code 0, and is not restarted. */
export function hasDoneItsWork(view: Pick<View, 'services'>, service: Service, task: Task): boolean {
  return hasCompleted(task) && !shouldRestart(task) && mustComplete(view, service)
}
