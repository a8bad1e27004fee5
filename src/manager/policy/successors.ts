// The rule for planned stops: Skep stops a running task only when its successor, the task that replaces it, is
// prepared. With Docker's stop-first order, the old task stops even if the new one can never start.
//
// The successor gets the desired state READY while the old task runs. Its node then runs the agent's `prepare` step: it
// gets the image, checks the platform, mounts, data and secrets, and creates the container. The node reports READY if
// all of that worked, REJECTED for a permanent fault, and `Status.Err` for a temporary one. Volume moves, restores and
// backups have the node try that step in a preflight check (`transfer/successors.ts`).
//
// There are two exceptions. The tasks of a drained node also stop if no successor can be prepared (see `Rollout`). In a
// full subnet, a task stops first to free its address (see `planSlot`).
import type { Node, Task } from '../../model/objects.js'
import { isCandidate, isLive, mayRun, runsAsDesired } from '../../model/tasks/task-predicates.js'
import { TaskState } from '../../model/tasks/task-state.js'
import { slotKey } from '../../store/index-keys.js'
import type { View } from '../../store/schema.js'

/**
 * Whether the successor is ready to start, so that the task that it replaces may stop.
 * @param node the successor's node. A node that is unreachable or being drained would not start the task.
 */
export function isPrepared(successor: Task, node: Node | undefined): boolean {
  const canStart = node?.status.state === 'ready' && node.spec.Availability !== 'drain'
  return canStart && isLive(successor) && successor.status.state === TaskState.Ready
}

/** Returns the running task that `successor` will replace, if there is one. */
export function findPredecessor(view: View, successor: Task): Task | undefined {
  return listOtherSlotTasks(view, successor).find((task) => runsAsDesired(task) && !isCandidate(task))
}

/**
 * Returns the other task of the slot (replica) whose reservations and ports `task` may share, because only one of the
 * two will run at a time. That is either the slot's current task, or a replacement that is still waiting to take over.
 */
export function findTaskSharingResources(view: View, task: Task): Task | undefined {
  return listOtherSlotTasks(view, task).find(
    (other) =>
      isLive(other) && mayRun(other) && (!isCandidate(other) || other.desiredState === TaskState.Ready),
  )
}

/** Lists the other tasks of a task's slot. */
export function listOtherSlotTasks(view: View, task: Task): readonly Task[] {
  return view.tasks.by('slot', slotKey(task)).filter(({ id }) => id !== task.id)
}
