import { groupBy } from '../../../env/group-by.js'
import { monitorPeriodMs } from '../../../model/monitor-period.js'
import { madeAtMs, type Service } from '../../../model/objects.js'
import { isGlobal } from '../../../model/service-mode.js'
import { hasFailed, isDesired } from '../../../model/task-predicates.js'
import { TaskState } from '../../../model/task-state.js'
import type { Tx } from '../../../store/store.js'

/** Whether redeploying the stack must replace the service's tasks after a failure, even if its spec is unchanged. */
export function mustRunAgain(tx: Tx, service: Service): boolean {
  if (service.cron !== undefined) return false
  const { state, rollout: { slots = 1, idle = 0 } = {} } = service.updateStatus ?? {}
  // Retry a paused update only if none of the slots to update had a running task when it began, so that the retry does
  // not take down tasks that were working.
  const isPausedOneShot = state === 'paused' && idle >= slots && !isFailureOver(tx, service)
  return isPausedOneShot || hasGivenUp(tx, service)
}

/** Whether a replica has failed and its restart policy does not start it again. */
function hasGivenUp(tx: Tx, service: Service): boolean {
  const tasks = tx.tasks
    .by('service', service.id)
    .filter((task) => task.jobIteration === service.jobStatus?.iteration)
  const slots = groupBy(tasks, ({ slot, nodeId = '' }) => (isGlobal(service.spec) ? nodeId : String(slot)))
  return [...slots.values()].some((slotTasks) => {
    const last = slotTasks.reduce((a, b) => (madeAtMs(b) > madeAtMs(a) ? b : a))
    return hasFailed(last) && last.desiredState === TaskState.Shutdown && !slotTasks.some(isDesired)
  })
}

/**
 * Whether the service has recovered from a failed update, so that redeploying the same spec can clear the failure
 * status. A paused update counts as recovered only once its new tasks run stably. Resuming it any earlier would stop
 * even more healthy tasks.
 */
export function isFailureOver(tx: Tx, service: Service): boolean {
  const state = service.updateStatus?.state
  if (state !== 'paused' && state !== 'rollback_paused') return state === 'rollback_completed'
  const stableSinceMs = tx.clusterMs - monitorPeriodMs(service.spec.UpdateConfig)
  return tx.tasks
    .by('service', service.id)
    .filter((task) => isDesired(task) && task.specVersion === service.specVersion)
    .every(
      ({ status: { state, appliedAtMs, timestampMs } }) =>
        state === TaskState.Running && (appliedAtMs ?? timestampMs) <= stableSinceMs,
    )
}
