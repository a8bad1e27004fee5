import type { Task } from '../../model/objects.js'
import { isDead } from '../../model/task-predicates.js'
import { TaskState } from '../../model/task-state.js'

/** Asks the scheduler whether `task` would fit if `old` were gone. */
export type FitsInsteadOf = (task: Task, old: Task) => boolean

/**
 * Whether the old task blocks a new one from being scheduled, for example because both need the same port or volume.
 */
export function isInTheWay(old: Task, successor: Task, fitsInsteadOf: FitsInsteadOf): boolean {
  return isRefused(successor) && !isDead(old) && fitsInsteadOf(successor, old)
}

/** Whether the scheduler has tried to place the task and found no node. */
function isRefused({ status }: Task): boolean {
  return status.state === TaskState.Pending && status.err !== undefined && status.err !== ''
}
