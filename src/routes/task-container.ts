import { taskName, type Task } from '../model/objects.js'
import type { View } from '../store/store.js'

/** The container of a task, on any node. */
export interface TaskContainer {
  readonly nodeId: string
  readonly task: Task
  /** The full container ID, never a prefix. */
  readonly containerId: string
}

/**
 * The shortest ID prefix that is looked up across the cluster. It is the length that `docker ps` shows. A shorter
 * prefix could also match a local standalone container.
 */
const minIdPrefixLength = 12

/** Finds a task's container by its name, or by an ID prefix of at least 12 digits. */
export function findTaskContainer(view: View, reference: string): TaskContainer | undefined {
  const name = reference.replace(/^\//, '')
  const byName = view.tasks.get(name.slice(name.lastIndexOf('.') + 1))
  if (byName !== undefined && taskName(byName) === name) return getTaskContainer(byName)
  if (name.length < minIdPrefixLength || !/^[0-9a-f]+$/.test(name)) return undefined
  const matches = view.tasks
    .unsorted()
    .filter(({ status }) => status.container?.containerId.startsWith(name) === true)
  const [task] = matches
  return task !== undefined && matches.length === 1 ? getTaskContainer(task) : undefined
}

function getTaskContainer(task: Task): TaskContainer | undefined {
  const { nodeId, status } = task
  const containerId = status.container?.containerId
  return nodeId === undefined || !containerId ? undefined : { nodeId, task, containerId }
}
