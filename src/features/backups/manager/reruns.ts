// A backup lacks the work of the jobs that finished after it, such as a migration.
import type { ControlPart } from '../../../manager/control/context.js'
import { addService } from '../../../manager/control/services/create.js'
import { deleteService } from '../../../manager/control/services/remove.js'
import { serviceOfReplica } from '../../../manager/data/copies.js'
import { isTaskDirty, serviceState, listSlots } from '../../../manager/orchestrator/index.js'
import { statusTimeMs } from '../../../manager/orchestrator/spec.js'
import { isAwaited } from '../../../manager/policy/completion.js'
import { createdClusterMs, type Service, type Task, type VolumeRestore } from '../../../model/objects.js'
import { oneOffLabel, oneOffSpec } from '../../../model/services/one-off.js'
import { getFallbackRelease } from '../../../model/services/releases.js'
import { getStackName } from '../../../model/stacks/stack.js'
import {
  hasCompleted,
  isActiveTask,
  isMarkedForRemoval,
  newestTask,
} from '../../../model/tasks/task-predicates.js'
import type { Tx, View } from '../../../store/store.js'

type Snapshot = VolumeRestore['snapshot']

const suffix = 'after-restore'

/** Lists the services of a replica's stack, or only its own if it has none. */
export function stackAround(view: View, replica: string): readonly Service[] {
  const owner = serviceOfReplica(view, replica)
  const stack = owner && getStackName(owner)
  return stack ? view.services.by('stack', stack) : [owner ?? []].flat()
}

export function endedAfter(task: Task, { atMs, clusterMs }: Snapshot): boolean {
  return clusterMs === undefined ? task.status.timestampMs >= atMs : statusTimeMs(task) >= clusterMs
}

/** Returns each slot's newest active task, or else its newest task. */
export function lastTasks(view: View, service: Service): readonly Task[] {
  if (service.isStopped) return []
  return listSlots(view, service)
    .flatMap((tasks) => newestTask(tasks.filter(isActiveTask)) ?? newestTask(tasks) ?? [])
    .filter((task) => !isMarkedForRemoval(task))
}

/** Lists the jobs that a replica's stack waits for, and that have finished after a snapshot. */
export function jobsUndoneBy(view: View, replica: string, snapshot: Snapshot): readonly Service[] {
  return stackAround(view, replica).filter((job) => {
    if (job.cron !== undefined || !isAwaited(view, job, 'completed')) return false
    const successes = view.tasks.by('service', job.id).filter(hasCompleted)
    if (successes.length > 0) return successes.some((task) => endedAfter(task, snapshot))
    // The job's successful task is no longer in the history, so use the time at which its release was replaced.
    return (getFallbackRelease(job)?.untilMs ?? 0) > (snapshot.clusterMs ?? snapshot.atMs)
  })
}

/** Whether a job has done all its work in tasks from `sinceMs` or later. Both times are cluster time. */
export function hasRunSince(view: View, job: Service, sinceMs: number, nowMs: number): boolean {
  const done = lastTasks(view, job).filter((task) => hasCompleted(task) && createdClusterMs(task) >= sinceMs)
  return !job.isStopped && done.length >= serviceState(view, job, nowMs).desired
}

/** Finds the one-off job that `rerun` has created in the place of `job`. */
export function findRerunJob(view: View, job: Service): Service | undefined {
  return view.services
    .by('stack', getStackName(job) ?? '')
    .find(({ spec }) => spec.Labels?.[oneOffLabel] === job.spec.Name && spec.Name.endsWith(suffix))
}

export function removeRerunJob(tx: Tx, job: Service): void {
  const rerunJob = findRerunJob(tx, job)
  if (rerunJob !== undefined) deleteService(tx, rerunJob.id)
}

/**
 * Runs the release of a job that last worked, and changes no spec. If the job has a later release, a one-off job with
 * `newId` stands in for it. Otherwise the old release's success would be mistaken for that of the new one.
 * @throws {SwarmError} as `addService` and `ControlPart.admitService`.
 */
export function rerun(tx: Tx, job: Service, newId: string, parts: readonly ControlPart[]): void {
  const { id, jobStatus } = job
  const tasks = lastTasks(tx, job)
  removeRerunJob(tx, job)
  const isUnproven = (task: Task) => !hasCompleted(task) || isTaskDirty(job, task, tx.nodes.get(task.nodeId))
  // After a rollback, the job's own release is the one that the restored data needs.
  if (job.isComplete) tx.update('services', id, { isComplete: undefined })
  if (!job.isComplete && tasks.some(isUnproven)) {
    const success = newestTask(tx.tasks.by('service', id).filter(hasCompleted))
    const { spec, registryAuth = '' } = success
      ? {
          ...success,
          spec: { ...job.spec, Labels: success.serviceAnnotations.labels, TaskTemplate: success.spec },
        }
      : (job.good ?? job)
    const rerunJob = {
      id: newId,
      registryAuth,
      spec: oneOffSpec({ id, spec }, { suffix, slot: 1, changes: {} }),
    }
    // The checks come before the write, because the caller commits the transaction after a refusal too.
    for (const part of parts) part.admitService?.(tx, { ...job, ...rerunJob }, undefined)
    addService(tx, rerunJob)
  } else if (jobStatus === undefined)
    for (const task of tasks) tx.update('tasks', task.id, { requested: { retry: true } })
  else
    tx.update('services', id, {
      jobStatus: { iteration: jobStatus.iteration + 1, lastExecutionMs: tx.nowMs },
    })
}
