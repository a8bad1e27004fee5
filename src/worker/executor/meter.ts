import type { DiskSpace } from '../../env/io.js'
import type { AssignedTask } from '../../model/tasks/assigned-task.js'
import type { TaskReport } from '../../model/objects.js'
import { isDead } from '../../model/tasks/task-predicates.js'

/** Measures the resources that a node and its tasks use. */
export interface Meter {
  /**
   * Reads the resource usage counters of the node and of `tasks`. Omits a task if its container cannot be found.
   * @throws {Error} if this host does not provide usage counters.
   */
  measure(tasks: readonly MeasuredTask[]): Promise<Reading>
  /**
   * Returns the bytes of memory that a new container beside `tasks` can get, within the limits of the host and of the
   * cgroups above theirs.
   * @throws like `measure`.
   */
  availableMemory(tasks: readonly MeasuredTask[]): Promise<number>
  /**
   * Measures the file system that holds the engine's images and volumes.
   * @throws {Error} if the engine is down, or its directory is not on this host.
   */
  diskSpace(): Promise<DiskSpace>
}

export interface MeasuredTask {
  readonly task: Pick<AssignedTask, 'id' | 'spec'>
  readonly containerId: string
}

/** Returns the tasks that have a container, and have not ended. */
export function measurable<T>(tasks: Iterable<{ readonly task: T; readonly status: TaskReport }>) {
  return [...tasks].flatMap(({ task, status }) =>
    status.container === undefined || isDead({ status })
      ? []
      : { task, containerId: status.container.containerId },
  )
}

export interface Reading {
  /** The time of the reading, from `Env.monotonicMs`. */
  readonly atMs: number
  /** Resource usage of the whole host, including processes that are not part of any task. */
  readonly node: Counters
  readonly tasks: ReadonlyMap<string, Counters>
}

export interface Counters {
  /** Cumulative CPU time. */
  readonly cpuSeconds: number
  /** Memory in use, without the file cache that the kernel can easily drop. */
  readonly memoryBytes: number
}
