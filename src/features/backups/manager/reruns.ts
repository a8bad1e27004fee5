// Restoring a backup undoes the work of jobs that finished after it, such as a migration. They must run again.
import type { ControlPart } from '../../../manager/control/context.js'
import { addService } from '../../../manager/control/services/create.js'
import { deleteService } from '../../../manager/control/services/remove.js'
import { findReplicaService } from '../../../manager/data/copies.js'
import { isTaskDirty, computeServiceState, listSlots } from '../../../manager/orchestrator/index.js'
import { statusTimeMs } from '../../../manager/orchestrator/spec.js'
import { isAwaited } from '../../../manager/policy/completion.js'
import { createdClusterMs, type Service, type Task, type VolumeRestore } from '../../../model/objects.js'
import { oneOffLabel, oneOffSpec } from '../../../model/services/one-off.js'
import { getFallbackRelease, getReleases } from '../../../model/services/releases.js'
import { getStackName } from '../../../model/stacks/stack.js'
import {
  hasCompleted,
  isActiveTask,
  isMarkedForRemoval,
  findNewestTask,
} from '../../../model/tasks/task-predicates.js'
import type { Tx, View } from '../../../store/store.js'

type Snapshot = VolumeRestore['snapshot']

const suffix = 'after-restore'

/** Lists the services of a replica's stack, or only the replica's service if that is in no stack. */
export function listStackServices(view: View, replica: string): readonly Service[] {
  const owner = findReplicaService(view, replica)
  if (owner === undefined) return []
  const stack = getStackName(owner)
  return stack ? view.services.by('stack', stack) : [owner]
}

/** Whether a task ended after a snapshot was taken. Compares wall clocks if the snapshot has no cluster time. */
export function endedAfter(task: Task, { atMs, clusterMs }: Snapshot): boolean {
  return clusterMs === undefined ? task.status.timestampMs >= atMs : statusTimeMs(task) >= clusterMs
}

/** Returns each slot's newest active task, or else its newest task. */
export function listLastTasks(view: View, service: Service): readonly Task[] {
  if (service.isStopped) return []
  const last: Task[] = []
  for (const tasks of listSlots(view, service)) {
    const task = findNewestTask(tasks.filter(isActiveTask)) ?? findNewestTask(tasks)
    if (task !== undefined && !isMarkedForRemoval(task)) last.push(task)
  }
  return last
}

/** Lists the jobs in a replica's stack that other services depend on, and that have finished after a snapshot. */
export function listJobsUndoneBy(view: View, replica: string, snapshot: Snapshot): readonly Service[] {
  return listStackServices(view, replica).filter((job) => {
    if (job.cron !== undefined || !isAwaited(view, job, 'completed')) return false
    const successes = view.tasks.by('service', job.id).filter(hasCompleted)
    if (successes.length > 0) return successes.some((task) => endedAfter(task, snapshot))
    // The job's successful task is no longer in the history, so use the time at which its release was replaced.
    return (getFallbackRelease(job)?.untilMs ?? 0) > (snapshot.clusterMs ?? snapshot.atMs)
  })
}

/** Whether a job has completed, counting only tasks created at `sinceMs` or later. Both times are cluster time. */
export function hasRunSince(view: View, job: Service, sinceMs: number, nowMs: number): boolean {
  const done = listLastTasks(view, job).filter(
    (task) => hasCompleted(task) && createdClusterMs(task) >= sinceMs,
  )
  return !job.isStopped && done.length >= computeServiceState(view, job, nowMs).desired
}

/** Finds the one-off job that `rerun` has created in the place of `job`. */
export function findRerunJob(view: View, job: Service): Service | undefined {
  return view.services
    .by('stack', getStackName(job) ?? '')
    .find(({ spec }) => spec.Labels?.[oneOffLabel] === job.spec.Name && spec.Name.endsWith(suffix))
}

export function removeRerunJob(tx: Tx, job: Service): void {
  const oneOff = findRerunJob(tx, job)
  if (oneOff !== undefined) deleteService(tx, oneOff.id)
}

/**
 * Runs a job again, in the last version (release) that succeeded, without changing its spec. If a newer version has
 * been deployed since, a one-off job with the ID `newId` runs the old one. Otherwise its success would be mistaken for
 * that of the new version, and would start the services that wait for it.
 * @throws {SwarmError} as `addService` and `ControlPart.admitService`.
 */
export function rerun(tx: Tx, job: Service, newId: string, parts: readonly ControlPart[]): void {
  const { id, jobStatus } = job
  const tasks = listLastTasks(tx, job)
  removeRerunJob(tx, job)

  const isUnproven = (task: Task) => !hasCompleted(task) || isTaskDirty(job, task, tx.nodes.get(task.nodeId))
  if (job.isComplete) {
    // After a rollback, the job's own release is the one that the restored data needs.
    tx.update('services', id, { isComplete: undefined })
  } else if (tasks.some(isUnproven)) {
    addRerunJob(tx, job, newId, parts)
    return
  }

  if (jobStatus === undefined) {
    // A service that is not in a job mode has no iterations, so its tasks are retried.
    for (const task of tasks) tx.update('tasks', task.id, { requested: { retry: true } })
  } else {
    const iteration = jobStatus.iteration + 1
    tx.update('services', id, { jobStatus: { iteration, lastExecutionMs: tx.nowMs } })
  }
}

function addRerunJob(tx: Tx, job: Service, newId: string, parts: readonly ControlPart[]): void {
  const { spec, registryAuth = '' } = findWorkingRelease(tx, job)
  const oneOff = {
    id: newId,
    registryAuth,
    spec: oneOffSpec({ id: job.id, spec }, { suffix, slot: 1, changes: {} }),
  }
  // The checks come before the write, because the caller commits the transaction after a refusal too.
  for (const part of parts) part.admitService?.(tx, { ...job, ...oneOff }, undefined)
  addService(tx, oneOff)
}

/** Returns the release of a job's last successful task, or else its last good release. */
function findWorkingRelease(view: View, job: Service): Pick<Service, 'spec' | 'registryAuth'> {
  const success = findNewestTask(view.tasks.by('service', job.id).filter(hasCompleted))
  if (success === undefined) return getReleases(job).good ?? job
  const spec = { ...job.spec, Labels: success.serviceAnnotations.labels, TaskTemplate: success.spec }
  return { ...success, spec }
}
