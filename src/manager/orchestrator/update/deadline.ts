import { getRelease } from '../../../model/services/releases.js'
import { describeImageWait } from '../../policy/local-images.js'
import { readLabel } from '../../../model/labels/index.js'
import { findNewestTask, isServing, runsAsDesired } from '../../../model/tasks/task-predicates.js'
import { isUpdating } from '../../../model/services/update-state.js'
import type { Tx } from '../../../store/transaction.js'
import { updateRules, statusTimeMs } from '../spec.js'
import { findTaskCause } from '../status/cause.js'
import { explainWaiting } from '../status/slot-state.js'
import { failUpdate } from './failure.js'
import type { Rollout } from './rollout.js'
import { chooseRule } from './verdict.js'
import type { Service, Task } from '../../../model/objects.js'

/**
 * Applies the update's failure action if it has made no progress until its deadline. If the action is
 * `continue`, the rollout stops waiting for the stalled task and moves on to the next slot.
 * @returns when to advance the rollout and check again, in cluster time; Infinity if no deadline is running.
 */
export function enforceDeadline(tx: Tx, serviceId: string, rollout: Rollout): number {
  const service = tx.services.get(serviceId)
  if (service?.updateStatus === undefined || !isUpdating(service)) return Infinity
  const slot = rollout.stalledSlot
  if (slot === undefined) return Infinity
  const newTasks = tx.tasks.by('slot', slot.key).filter((task) => getRelease(service, task) === service)
  const task = findNewestTask(newTasks)
  if (task === undefined) return Infinity
  const deadline = findDeadline(tx, service, task, slot.sinceMs)
  if (deadline === undefined) return Infinity
  const { atMs, duration } = deadline
  if (tx.clusterMs < atMs) return atMs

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

/**
 * Returns the deadline of a slot's new task: that of `skep.update.deadline`, or else the rule's limit for a task that
 * runs and accepts no connections.
 * @param sinceMs when the update last made progress, in cluster time.
 */
function findDeadline(tx: Tx, service: Service, task: Task, sinceMs: number) {
  const labelMs = readLabel(service.spec.Labels, 'skep.update.deadline')
  if (labelMs !== undefined)
    return { atMs: sinceMs + labelMs, duration: service.spec.Labels?.['skep.update.deadline'] }
  if (task.status.portWait === undefined || !runsAsDesired(task) || isServing(task)) return undefined
  const minutes = chooseRule(tx, service).listenMinutes
  if (minutes === undefined) return undefined
  return { atMs: Math.max(sinceMs, statusTimeMs(task)) + minutes * 60_000, duration: `${minutes}m` }
}
