import { updateDeadlineLabel, updateDeadlineMs } from '../../../model/update-deadline.js'
import { keepRevision } from '../../../store/revisions.js'
import type { Tx } from '../../../store/transaction.js'
import { newestTask } from '../slot.js'
import { isUpdating, updateRules } from '../spec.js'
import { waitingReason } from '../status/slot-state.js'
import { stopUpdate } from './failure.js'
import type { Rollout } from './rollout.js'

/**
 * Applies the failure action if a service's update has made no progress for `skep.update.deadline`. With `continue`,
 * the rollout leaves the waiting task behind, and goes on with the next slot.
 * @returns when to advance the rollout and check again, in cluster time; Infinity if no deadline is running.
 */
export function enforceDeadline(tx: Tx, serviceId: string, rollout: Rollout): number {
  const service = tx.services.get(serviceId)
  if (service?.updateStatus === undefined || !isUpdating(service)) return Infinity
  const deadlineMs = updateDeadlineMs(service.spec.Labels)
  if (deadlineMs === undefined) return Infinity
  const stalled = rollout.stalledSlot
  const task = stalled && newestTask(tx.tasks.by('slot', stalled.key))
  if (stalled === undefined || task === undefined) return Infinity
  if (tx.clusterMs < stalled.sinceMs + deadlineMs) return stalled.sinceMs + deadlineMs

  const waiting = waitingReason(task, { nodeOf: (id) => tx.nodes.get(id) })
  const reason = `after ${service.spec.Labels?.[updateDeadlineLabel]} without progress: ${waiting}`
  if (updateRules(service).failureAction === 'continue') {
    rollout.noteFailure(stalled.key, tx.clusterMs)
    tx.update('services', serviceId, {
      updateStatus: { ...service.updateStatus, message: `continuing ${reason}` },
    })
    return tx.clusterMs
  }
  const patch = stopUpdate(service, service.updateStatus, reason)
  if (patch.spec !== undefined) keepRevision(tx, service, 'failure')
  tx.update('services', serviceId, patch)
  return Infinity
}
