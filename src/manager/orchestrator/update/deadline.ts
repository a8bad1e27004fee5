import { getRelease } from '../../../model/services/releases.js'
import { describeImageWait } from '../../policy/local-images.js'
import { readLabel } from '../../../model/labels/index.js'
import { findNewestTask } from '../../../model/tasks/task-predicates.js'
import { isUpdating } from '../../../model/services/update-state.js'
import type { Tx } from '../../../store/transaction.js'
import { updateRules } from '../spec.js'
import { findTaskCause } from '../status/cause.js'
import { explainWaiting } from '../status/slot-state.js'
import { failUpdate } from './failure.js'
import type { Rollout } from './rollout.js'

/**
 * Applies the update's failure action if it has made no progress for `skep.update.deadline`. If the action is
 * `continue`, the rollout stops waiting for the stalled task and moves on to the next slot.
 * @returns when to advance the rollout and check again, in cluster time; Infinity if no deadline is running.
 */
export function enforceDeadline(tx: Tx, serviceId: string, rollout: Rollout): number {
  const service = tx.services.get(serviceId)
  if (service?.updateStatus === undefined || !isUpdating(service)) return Infinity
  const deadlineMs = readLabel(service.spec.Labels, 'skep.update.deadline')
  if (deadlineMs === undefined) return Infinity
  const slot = rollout.stalledSlot
  if (slot === undefined) return Infinity
  const newTasks = tx.tasks.by('slot', slot.key).filter((task) => getRelease(service, task) === service)
  const task = findNewestTask(newTasks)
  if (task === undefined) return Infinity
  if (tx.clusterMs < slot.sinceMs + deadlineMs) return slot.sinceMs + deadlineMs

  const duration = service.spec.Labels?.['skep.update.deadline']
  const imageWait = describeImageWait(tx, service)
  const cause =
    imageWait === undefined
      ? explainWaiting(task, { nodeOf: (id) => tx.nodes.get(id) })
      : `${service.spec.Name} ${imageWait}`
  const why = `after ${duration} without progress: ${cause}`
  if (updateRules(service).failureAction === 'continue') {
    rollout.skipped.add(slot.key)
    rollout.noteFailure(slot.key, tx.clusterMs)
    tx.update('services', serviceId, {
      updateStatus: { ...service.updateStatus, message: `continuing ${why}` },
    })
    return tx.clusterMs
  }
  const text = `made no progress for ${duration}: ${cause}`
  const stalled = { ...findTaskCause(tx, service, task), kind: 'stalled', text } as const
  failUpdate(tx, service, stalled, { reason: why, rollbackReason: why, stalledBy: cause })
  return Infinity
}
