import type { AssignedTask } from '../../../model/tasks/assigned-task.js'
import { listTaskMounts, isReadOnlyBind, volumeKey } from '../../../model/volumes/local-volumes.js'
import type { TaskManager } from '../../../worker/agent/task-manager.js'

/**
 * Whether a task mounts one of these volumes or host paths. Read-only bind mounts do not count.
 * @param keys the volumes and host paths, as `volumeKey` formats them.
 */
export function usesData(task: AssignedTask, keys: readonly string[]): boolean {
  return listTaskMounts(task).some((mount) => !isReadOnlyBind(mount) && keys.includes(volumeKey(mount)))
}

export function listDataUsers(tasks: Iterable<TaskManager>, keys: readonly string[]): readonly TaskManager[] {
  return [...tasks].filter(({ task }) => usesData(task, keys))
}

/** Skips tasks that have no container yet. */
export function listContainerIds(tasks: readonly TaskManager[]): readonly string[] {
  return tasks.flatMap(({ status }) => status.container?.containerId || [])
}
