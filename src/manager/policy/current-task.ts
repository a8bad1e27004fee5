// A slot is one replica of a service, such as `web.1`, and a release is one version of the service's spec. A slot has
// one current task, which restarts with the release that it already has, even during an update. The slot may also have
// one candidate: a task that a rollout has created to replace the current task. See `orchestrator/DESIGN.md`.
import type { Release, Service, Task } from '../../model/objects.js'
import { getRelease, getSafestRelease } from '../../model/services/releases.js'
import { neverStarted } from '../../model/tasks/task-failure.js'
import {
  isCandidate,
  isLive,
  isMarkedForRemoval,
  isRunning,
  findNewestTask,
} from '../../model/tasks/task-predicates.js'
import { TaskState, taskStateName } from '../../model/tasks/task-state.js'
import { slotKey } from '../../store/index-keys.js'
import type { View } from '../../store/schema.js'

/**
 * Returns a slot's current task, which may have ended. A new slot has none, and neither has a removed one.
 * @param tasks all tasks of the slot.
 */
export function findCurrentTask(tasks: readonly Task[]): Task | undefined {
  // Leave out the tasks with a role: candidates, and the earlier tasks that a candidate has replaced.
  const committed = tasks.filter(({ rollout }) => rollout?.role === undefined)
  const live = committed.filter(isLive)
  // Normally at most one of these is meant to run. Only a swarm imported by `skep migrate` can have several.
  const current = live.find(isRunning) ?? findNewestTask(live) ?? findNewestTask(committed)
  return current === undefined || isMarkedForRemoval(current) ? undefined : current
}

/** @param tasks all tasks of the slot. */
export function findCandidate(tasks: readonly Task[]): Task | undefined {
  return tasks.find((task) => isLive(task) && isCandidate(task))
}

/** Returns the release with which a slot's current task restarts, or with which a new slot starts. */
export function getSlotRelease(service: Service, current: Task | undefined): Release {
  if (current === undefined || current.requested?.fallBack) return getSafestRelease(service)
  // If the task has taken over the slot but its process never started, the slot returns to its earlier release.
  const { rollout: { returnsTo, wasToldToRun } = {}, status } = current
  const hasNotStarted =
    wasToldToRun === undefined || neverStarted(taskStateName(status.state), status.failure)
  return getRelease(service, returnsTo !== undefined && hasNotStarted ? { specVersion: returnsTo } : current)
}

/** Whether the slot returns to its earlier release if the current task ends now, before its process has started. */
export function wouldRevert(service: Service, current: Task): boolean {
  return getSlotRelease(service, current) !== getRelease(service, current)
}

/** Returns the release of the task that would follow this one, or undefined if it has no service. */
export function findSuccessorRelease(view: View, task: Task): Release | undefined {
  const service = view.services.get(task.serviceId)
  return service && getSlotRelease(service, findCurrentTask(view.tasks.by('slot', slotKey(task))))
}

/**
 * Whether the task's process may have run. A task that is prepared and told to run counts, because its node may be lost
 * before it reports the start.
 */
export function mayHaveStarted({ desiredState, status: { state, failure, data } }: Task): boolean {
  if (neverStarted(taskStateName(state), failure)) return false
  if (desiredState === TaskState.Running) return state >= TaskState.Ready
  return data?.localMounts !== undefined || (state >= TaskState.Starting && state <= TaskState.Complete)
}
