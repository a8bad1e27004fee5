import type { Node, Task } from '../../model/objects.js'
import { isLive, runsAsDesired } from '../../model/task-predicates.js'
import { TaskState } from '../../model/task-state.js'
import { slotKey } from '../../store/index-keys.js'
import type { View } from '../../store/schema.js'

/**
 * The rule for planned stops: Skep stops a running task only when its successor is prepared.
 *
 * The successor gets the desired state READY while the old task runs. Its node then runs the agent's `prepare` step: it
 * gets the image, checks the platform, mounts, data and secrets, and creates the container. It reports READY if all of
 * that worked. It reports REJECTED for a fault that will stay, and `Status.Err` for one that may pass.
 * Moves, restores and backups have the node rehearse that step (`transfer/successors.ts`).
 * There are two exceptions. A drain's tasks also stop if no successor can be prepared (see `Rollout`). In a full subnet,
 * one of several replicas stops to free its address (see `isSpare`).
 */

/**
 * Whether a task needs only its start, so that the task that it replaces may stop.
 * @param node the successor's node. A node that is out of reach or being drained would not start the task.
 */
export function isPrepared(successor: Task, node: Node | undefined): boolean {
  const canStart = node?.status.state === 'ready' && node.spec.Availability !== 'drain'
  return canStart && isLive(successor) && successor.status.state === TaskState.Ready
}

/** Returns the task that keeps running in the slot of `successor` until it is prepared, if there is one. */
export function predecessorOf(view: View, successor: Task): Task | undefined {
  return view.tasks
    .by('slot', slotKey(successor))
    .find((task) => task.id !== successor.id && runsAsDesired(task))
}
