import { isDeepStrictEqual } from 'node:util'
import type { ServiceEffect } from '../../model/stacks/effects.js'
import { acceptsTasks } from '../../model/nodes/node-absence.js'
import type { Service, Task } from '../../model/objects.js'
import { isGlobal, isJob, getServiceMode } from '../../model/services/service-mode.js'
import type { ServiceSpec, WithName } from '../../model/spec/index.js'
import {
  isDead,
  isDesired,
  isLive,
  hasDialledPorts,
  isPortless,
  runsAsDesired,
} from '../../model/tasks/task-predicates.js'
import { TaskState } from '../../model/tasks/task-state.js'
import { isPaused, lacksVerdict } from '../../model/services/update-state.js'
import { slotKey } from '../../store/index-keys.js'
import type { View } from '../../store/schema.js'
import { hasDoneItsWork } from './completion.js'
import { hasSlotOnNode } from './node.js'
import { divideSlots, replicatedView } from './replicated/plan.js'
import { fillingTasks, groupBySlot, getSlotId, chooseUpdateOrder, type SlotContext } from './slot.js'
import { getReplicaCount, updateRules } from './spec.js'
import { listSlots } from './status/service-state.js'
import { isUnplaceable } from './update/budget.js'
import { isPausedNode, findNeededWork, type RolloutSlot } from './update/slot-update.js'
import { mustComplete } from '../policy/completion.js'

/** Predicts what the orchestrator would do for a deployment. Uses the loops' planners, and writes nothing. */

/** How many of a service's slots get a new task because of a new spec, and how many keep their task. */
export interface SpecEffect {
  readonly replaced: number
  readonly kept: number
}

/** Predicts what the orchestrator does once the service has `spec`. An update in progress does not count. */
export function effectOfSpec(view: View, service: Service, spec: WithName<ServiceSpec>): SpecEffect {
  const next = { ...withoutUpdateStatus(service), spec, specVersion: service.version }
  const slots = slotsToKeep(view, next)
  if (isDeepStrictEqual(spec, service.spec)) return { replaced: 0, kept: slots.length }
  // Every change runs a job again, unless it has a schedule.
  const replaced = isJob(spec)
    ? slots.filter(() => service.cron === undefined)
    : slots.filter((slot) => needsUpdate(view, next, slot))
  return { replaced: replaced.length, kept: slots.length - replaced.length }
}

/**
 * Returns the tasks to replace now (see `Task.requested.retry`): those of slots that are down and would stay down, as
 * `docker compose up` does, and those that wait for a restart in a back-off or a paused update. The runs of a cron job are left alone.
 */
export function planRetry(view: View, service: Service): readonly Task[] {
  if (service.cron !== undefined || service.isComplete) return []
  // A program that is not declared to end may be a server that has quit. So it starts again, even if it counts as done.
  const isDown = (task: Task) =>
    !isDesired(task) && !(mustComplete(view, service) && hasDoneItsWork(view, service, task))
  const isDelayed = (task: Task) =>
    awaitsRestart(task) && (isPaused(service) || task.restart?.backoffMs !== undefined)
  return slotsToKeep(view, service)
    .filter((slot) => slot.filling.length === 1 && !needsUpdate(view, withoutUpdateStatus(service), slot))
    .flatMap(({ filling }) => filling)
    .filter(
      (task) => task.requested?.retry !== true && (isDown(task) || isDelayed(task) || task.status.isStopped),
    )
}

function withoutUpdateStatus(service: Service): Service {
  const { updateStatus: _, ...rest } = service
  return rest
}

function awaitsRestart(task: Task): boolean {
  return isLive(task) && (isDead(task) || task.desiredState === TaskState.Ready)
}

/** Whether a rollout replaces the slot's task, now or once the service no longer waits for others. */
function needsUpdate(view: View, waiting: Service, slot: RolloutSlot): boolean {
  const { waitsFor: _, ...service } = waiting
  return (
    !isJob(service.spec) && findNeededWork(slot, { service, nodeOf: (id) => view.nodes.get(id) }) === 'update'
  )
}

/** Returns the filled slots that the orchestrator neither removes nor skips. */
function slotsToKeep(view: View, service: Service): readonly (RolloutSlot & { filling: readonly Task[] })[] {
  if (getServiceMode(service.spec) === 'replicated') {
    const tasks = view.tasks.by('service', service.id)
    const { slots } = divideSlots(service, groupBySlot(tasks), replicatedView(view, service, tasks))
    return slots.map((slot) => ({ ...slot, slotId: { slot: slot.slot } }))
  }
  return listSlots(view, service).flatMap((tasks) => {
    const filling = fillingTasks(service, tasks)
    const [task] = filling
    if (task === undefined) return []
    const slotId = isGlobal(service.spec) ? getSlotId(task) : { slot: task.slot }
    return isPausedNode(slotId, { nodeOf: (id) => view.nodes.get(id) }) ? [] : { slotId, tasks, filling }
  })
}

// A forecast predicts a rollout with the functions that carry it out. It writes nothing.

export type Forecast = Pick<ServiceEffect, 'started' | 'restarted' | 'stopped' | 'downtime'>

/** Asks the scheduler whether the successor of `old` fits only once `old` has stopped. */
type NeedsResources = (old: Task) => boolean

/** Returns one running task for each slot that has any. */
function runningTasks(view: View, { id }: Service): readonly Task[] {
  const running = view.tasks.by('service', id).filter(runsAsDesired)
  return [...new Map(running.map((task) => [slotKey(task), task])).values()]
}

/** Predicts the stop or the removal of a service. */
export function forecastStop(view: View, service: Service): Forecast {
  const stopped = runningTasks(view, service).length
  return { started: 0, restarted: 0, stopped, downtime: stopped > 0 ? 'lasting' : 'none' }
}

/** Predicts how a replicated or global service gets from its tasks to its spec, if the new tasks work. */
export function forecastRollout(view: View, service: Service, needsResources: NeedsResources): Forecast {
  const context: SlotContext = { service, nodeOf: (id) => view.nodes.get(id) }
  const slots = slotsToKeep(view, service).filter(
    ({ slotId }) => 'slot' in slotId || hasSlotOnNode(service, context.nodeOf(slotId.nodeId)),
  )
  const wanted = isGlobal(service.spec)
    ? view.nodes.list().filter((node) => hasSlotOnNode(service, node) && acceptsTasks(node)).length
    : getReplicaCount(service.spec)
  const added = Math.max(0, wanted - slots.length)
  const renewed = slots.filter(
    (slot) =>
      findNeededWork(slot, context) !== undefined || slot.filling.some(({ requested }) => requested?.retry),
  )
  const restarted = renewed.flatMap(({ filling }) => filling.find(runsAsDesired) ?? [])
  const running = runningTasks(view, service)
  const remaining =
    slots.filter(({ filling }) => filling.some(runsAsDesired)).length +
    running.filter((task) => isPausedNode(getSlotId(task), context)).length
  const started = added + renewed.length - restarted.length

  function downtime(): Forecast['downtime'] {
    if (running.length === 0 || remaining > restarted.length) return 'none'
    const [old] = restarted
    if (old === undefined) return started > 0 ? 'temporary' : 'lasting'
    // `planSlot` ends these tasks at once, whatever the update settings say.
    if (restarted.every(({ requested }) => requested?.retry)) return 'temporary'
    const isUpdate = renewed.some((slot) => findNeededWork(slot, context) === 'update')
    const batch = isUpdate && lacksVerdict(service) ? 1 : updateRules(service).parallelism || Infinity
    if (restarted.length > batch) return 'none'
    if (needsResources(old)) return 'temporary'
    // An update first waits for the replicas that are down or new: see `mayStopAnother`.
    if (isUpdate && added + renewed.filter(({ tasks }) => !isUnplaceable(tasks)).length > batch) return 'none'
    const order = chooseUpdateOrder(old, context)
    if (order !== undefined) return order === 'start-first' ? 'none' : 'temporary'
    // `judgeOverlap` decides later, and lets only servers overlap.
    return hasDialledPorts(old) || !isPortless(old) ? 'if-memory-is-short' : 'temporary'
  }
  return { started, restarted: restarted.length, stopped: running.length - remaining, downtime: downtime() }
}
