import type { Service, Task } from '../../model/objects.js'
import { isSwitchedOff, onlyNewestRelease } from '../../model/services/releases.js'
import { isRunning, runsAsDesired } from '../../model/tasks/task-predicates.js'
import type { Patch } from '../../store/action.js'
import { withEndedRun } from './cron-runs.js'
import { forgetResumed, noteResumed } from './deployments.js'
import { isSameExceptPlacement } from './same-spec.js'
import type { Tx, View } from '../../store/store.js'

/** Whether a user has stopped the service with any command: `skep stop`, a scaling to zero, or `docker stop`. */
export function isStoppedByUser(view: View, service: Service): boolean {
  return isSwitchedOff(service) || hasStoppedContainers(view, service)
}

/** Whether clients have stopped all running containers of the service. */
export function hasStoppedContainers(view: View, { id }: Service): boolean {
  const running = view.tasks.by('service', id).filter(runsAsDesired)
  return running.length > 0 && running.every(({ status }) => status.isStopped)
}

/**
 * Records `docker stop` of the containers that an update is replacing, as if it had come before that update. `docker
 * start` takes it back. Call it for each new status of a task.
 */
export function recordContainerStop(tx: Tx, task: Task): void {
  const service = tx.services.get(task.serviceId)
  if (service === undefined || !(task.status.isStopped ?? service.wasStopped)) return
  const isOld = ({ spec }: Task) => !isSameExceptPlacement(spec, service.spec.TaskTemplate ?? {})
  if (!isRunning(task) || !isOld(task)) return
  // The update may have told the task to end already, so its desired state does not count.
  const old = tx.tasks.by('service', service.id).filter((other) => isRunning(other) && isOld(other))
  const wasStopped = old.every(({ status }) => status.isStopped) ? true : undefined
  if (wasStopped === service.wasStopped) return
  tx.update('services', service.id, { wasStopped })
  if (wasStopped) noteResumed(tx, service)
  else forgetResumed(tx, service)
}

/** Marks a service as stopped, and ends its cron run. The orchestrator then shuts its tasks down. */
export function stopService(tx: Tx, { id, cron }: Service): void {
  tx.update('services', id, {
    isStopped: true,
    outage: undefined,
    cron: cron && withEndedRun(tx, cron, { result: 'failed', error: 'the job was stopped' }),
  })
}

/**
 * The patch for a stopped service that is started with a new spec. The user may have stopped the service because its
 * earlier specs (releases) were harmful, so Skep forgets them. No task then restarts with an earlier release, and an
 * automatic rollback stops the service again instead of running one.
 */
export const forgetReleasesPatch: Patch<Service> = {
  wasStopped: true,
  ...onlyNewestRelease,
}
