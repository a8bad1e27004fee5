// Compose runs a service's `pre_start` hooks whenever it starts the service while no replica runs. Each hook is a job,
// which runs by itself only when its spec changes. These functions cover the other starts.
import type { Service } from '../../../model/objects.js'
import { describeWaiting } from '../../../model/stacks/dependencies.js'
import { getPreparedService } from '../../../model/stacks/pre-start.js'
import { hasCompleted, isDead, runsAsDesired } from '../../../model/tasks/task-predicates.js'
import type { Tx, View } from '../../../store/store.js'
import { listSlots, planRetry } from '../../orchestrator/index.js'

/** Returns the jobs of a service's `pre_start` hooks. */
function listPreStartJobs(view: View, { spec, dependsOn = [] }: Service): readonly Service[] {
  return dependsOn
    .flatMap((dependency) => view.services.by('name', dependency.dependsOn.toLowerCase()))
    .filter((job) => getPreparedService(job.spec) === spec.Name)
}

/** Whether a service has `pre_start` hooks, and stays without a running replica until somebody starts it. */
export function needsPreStart(view: View, service: Service): boolean {
  const jobs = listPreStartJobs(view, service)
  if (jobs.length === 0) return false
  if (service.isStopped) return true
  if (view.tasks.by('service', service.id).some(runsAsDesired)) return false
  const hasFailed = (job: Service) =>
    hasJobEnded(view, job) && !listSlots(view, job).flat().some(hasCompleted)
  return planRetry(view, service).length > 0 || jobs.some(hasFailed)
}

/**
 * Runs a service's `pre_start` hooks again, and makes the service wait for them. It changes no spec.
 * @returns the names of the jobs that run again. A job that has yet to end just goes on.
 */
export function rerunPreStart(tx: Tx, service: Service): readonly string[] {
  // A rollback has marked a job as complete because its old migration must not run on newer data.
  const jobs = listPreStartJobs(tx, service).filter((job) => !job.isComplete && hasJobEnded(tx, job))
  for (const { id, jobStatus, dependsOn = [] } of jobs) {
    const iteration = (jobStatus?.iteration ?? 0) + 1
    tx.update('services', id, {
      jobStatus: { iteration, lastExecutionMs: tx.nowMs },
      waitsFor: describeWaiting(dependsOn),
    })
  }
  if (jobs.length > 0)
    tx.update('services', service.id, { waitsFor: describeWaiting(service.dependsOn ?? []) })
  return jobs.map(({ spec }) => spec.Name)
}

function hasJobEnded(view: View, job: Service): boolean {
  const tasks = listSlots(view, job).flat()
  return tasks.length > 0 && tasks.every((task) => isDead(task) && task.requested?.retry !== true)
}
