import { memoize } from '../../env/memoize.js'
import type { Env } from '../../env/env.js'
import { getCluster } from '../../model/cluster/cluster-of.js'
import type { Release, Service, Task } from '../../model/objects.js'
import { listLiveReleases } from '../../model/services/releases.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { TaskState } from '../../model/tasks/task-state.js'
import type { Patch } from '../../store/action.js'
import type { Tx } from '../../store/transaction.js'
import { measureSpec } from '../policy/service-size.js'
import { newTask, type NewTaskOptions, type SlotId } from './task.js'

/** Approximate limits of one transaction. A Raft log entry can hold 1.5 MB. */
const maxChanges = 100
const maxBytes = 512 * 1024
/** Estimated size of a new task in the Raft log, not counting the fields that it copies from its service. */
const taskOverheadBytes = 800
/** Estimated size of a task's update or removal in the Raft log. */
const updateBytes = 150

const copiedBytes = memoize(
  ({ Name, Labels, EndpointSpec, Networks, TaskTemplate: task }: ServiceSpec) =>
    JSON.stringify([Name, Labels, EndpointSpec, Networks, task?.Networks, task?.LogDriver]).length,
)

/**
 * Estimates a new task's size in the Raft log. Every task copies its service's labels, endpoint, aliases and log driver. The task template
 * is shared with the service, and is copied only if the task runs an earlier spec.
 */
function newTaskBytes(service: Service, { spec, registryAuth = '' }: Release): number {
  const bytes = spec === service.spec ? copiedBytes(spec) : measureSpec(spec)
  return taskOverheadBytes + bytes + registryAuth.length
}

/** Returns how many new tasks of the service fit in one transaction, at least one. */
export function tasksPerTransaction(service: Service): number {
  const bytes = Math.max(...listLiveReleases(service).map((release) => newTaskBytes(service, release)))
  return Math.max(1, Math.min(maxChanges, Math.floor(maxBytes / bytes)))
}

/** Writes tasks in one transaction, and counts the writes so that the transaction stays small. */
export class TaskWriter {
  readonly #env: Env
  readonly #tx: Tx
  changes = 0
  #bytes = 0

  constructor(env: Env, tx: Tx) {
    this.#env = env
    this.#tx = tx
  }

  /** Whether the transaction has reached its size limit. */
  get isFull(): boolean {
    return this.changes >= maxChanges || this.#bytes >= maxBytes
  }

  create(service: Service, slotId: SlotId, options: NewTaskOptions): void {
    const cluster = getCluster(this.#tx)
    const task = newTask(this.#env, cluster, service, slotId, options)
    this.#tx.create('tasks', { clusterMs: this.#tx.clusterMs, ...task })
    this.changes++
    this.#bytes += newTaskBytes(service, options.release ?? service)
  }

  remove(taskId: string): void {
    this.#tx.remove('tasks', taskId)
    this.changes++
    this.#bytes += updateBytes
  }

  /**
   * Advances the tasks' desired state, but never moves it back to an earlier one. Ignores tasks that no longer exist.
   */
  raise(taskIds: readonly string[], desiredState: TaskState): void {
    for (const id of taskIds) {
      const task = this.#tx.tasks.get(id)
      if (task === undefined || task.desiredState >= desiredState) continue
      this.#update(id, { desiredState })
    }
  }

  /** Tells a waiting task to run. */
  start({ id, rollout }: Task): void {
    this.#update(id, {
      desiredState: TaskState.Running,
      ...(rollout?.returnsTo !== undefined && { rollout: { wasToldToRun: true } }),
    })
  }

  /**
   * Makes a candidate (a replacement task that a rollout has created) the current task of its slot. Marks the slot's
   * other tasks as `displaced`, so that `findCurrentTask` ignores them even if they are newer than the candidate.
   * @param returnsTo the spec version to restore if the candidate never starts.
   * @param tasks all tasks of the slot.
   */
  commit(candidate: Task, returnsTo: number | undefined, tasks: readonly Task[]): void {
    for (const { id, rollout } of tasks)
      if (rollout?.role === undefined) this.#update(id, { rollout: { role: 'displaced' } })
    const { id, desiredState, notBeforeMs = 0 } = candidate
    const waits = desiredState === TaskState.Ready
    this.#update(id, {
      rollout: {
        role: undefined,
        returnsTo,
        ...(!waits && returnsTo !== undefined && { wasToldToRun: true }),
      },
      // The candidate's timeout for the old task's shutdown counts from now.
      ...(waits && { notBeforeMs: Math.max(notBeforeMs, this.#tx.clusterMs) }),
    })
  }

  #update(id: string, patch: Patch<Task>): void {
    this.#tx.update('tasks', id, patch)
    this.changes++
    this.#bytes += updateBytes
  }
}
