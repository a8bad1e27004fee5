import type { Task } from '../../model/objects.js'
import { TaskState } from '../../model/task-state.js'
import { isDead } from './spec.js'

/** Asks the scheduler whether `task` would fit if `old` were gone. */
export type FitsInsteadOf = (task: Task, old: Task) => boolean

/**
 * Whether the replacement task would fit if the old task were gone, for example because both need the same port or
 * volume. A start-first update would otherwise wait forever in this case, as it does in Docker.
 */
export function isInTheWay(old: Task, desired: Task, fitsInsteadOf: FitsInsteadOf): boolean {
  return isRefused(desired) && !isDead(old) && fitsInsteadOf(desired, old)
}

/** Whether the scheduler has tried to place the task and found no node. */
export function isRefused({ status }: Task): boolean {
  return status.state === TaskState.Pending && status.err !== undefined && status.err !== ''
}
