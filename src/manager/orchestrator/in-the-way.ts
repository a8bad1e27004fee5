import { isDeepStrictEqual } from 'node:util'
import { createdClusterMs, type Task } from '../../model/objects.js'
import { isDead, isRunning, lacksAddress } from '../../model/task-predicates.js'
import { TaskState } from '../../model/task-state.js'

/** Asks the scheduler whether `task` would fit if `old` were gone. */
export type FitsInsteadOf = (task: Task, old: Task) => boolean

/**
 * Whether the old task blocks a new one from being scheduled, for example because both need the same port or volume.
 */
export function isInTheWay(old: Task, successor: Task, fitsInsteadOf: FitsInsteadOf): boolean {
  return isRefused(successor) && !isDead(old) && fitsInsteadOf(successor, old)
}

/**
 * Whether the allocator has refused a task, while an older one runs in the same networks. A task that was created later
 * does not count: it has refilled the slot because a stop did not help.
 */
export function holdsAddressFor(old: Task, successor: Task): boolean {
  if (!lacksAddress(successor) || !isRunning(old) || old.networks.length === 0) return false
  return (
    createdClusterMs(old) < createdClusterMs(successor) &&
    isDeepStrictEqual(old.spec.Networks, successor.spec.Networks)
  )
}

/** Whether the scheduler has tried to place the task and found no node. */
function isRefused({ status }: Task): boolean {
  return status.state === TaskState.Pending && status.err !== undefined && status.err !== ''
}
