// Predicts what a new spec would do to a service: which of its slots (replicas) get a new task, and whether the service
// is down meanwhile. Deployments use this to plan, and to tell the user what to expect. The predictions come from the
// orchestrator's own planning functions, and write nothing.
import { isDeepStrictEqual } from 'node:util'
import type { ServiceEffect } from '../../model/stacks/effects.js'
import { acceptsTasks } from '../../model/nodes/node-absence.js'
import type { Service, Task } from '../../model/objects.js'
import { isGlobal, isJob, getServiceMode } from '../../model/services/service-mode.js'
import { isActivePassive, isPassive } from '../../model/services/active-passive.js'
import type { ServiceSpec, WithName } from '../../model/spec/index.js'
import {
  isDead,
  isDesired,
  isLive,
  receivesTraffic,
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
import { listFillingTasks, groupBySlot, getSlotId, chooseUpdateOrder, type SlotContext } from './slot.js'
import { getReplicaCount, updateRules } from './spec.js'
import { listSlots } from './status/service-state.js'
import { isUnplaceable } from './update/budget.js'
import { isPausedNode, findNeededWork, type RolloutSlot } from './update/slot-update.js'
import { mustComplete } from '../policy/completion.js'

/** How many of a service's slots get a new task because of a new spec, and how many keep their task. */
export interface SpecEffect {
  readonly replaced: number
  readonly kept: number
}

/** Predicts what the orchestrator does once the service has `spec`. An update in progress does not count. */
export function predictSpecEffect(view: View, service: Service, spec: WithName<ServiceSpec>): SpecEffect {
  const next = { ...withoutUpdateStatus(service), spec, specVersion: service.version }
  const slots = listSlotsToKeep(view, next)
  if (isDeepStrictEqual(spec, service.spec)) return { replaced: 0, kept: slots.length }
  if (isJob(spec)) {
    // Every change runs a job again, unless it has a schedule.
    if (service.cron !== undefined) return { replaced: 0, kept: slots.length }
    return { replaced: slots.length, kept: 0 }
  }
  const replaced = slots.filter((slot) => needsUpdate(view, next, slot)).length
  return { replaced, kept: slots.length - replaced }
}

/**
 * Returns the tasks that a deployment replaces although their spec is unchanged (see `Task.requested.retry`). Like
 * `docker compose up`, it starts the replicas that are down. The runs of a cron job are left alone.
 */
export function planRetry(view: View, service: Service): readonly Task[] {
  if (service.cron !== undefined || service.isComplete) return []
  const tasks: Task[] = []
  for (const slot of listSlotsToKeep(view, service)) {
    const [task] = slot.filling
    // A rollout is replacing the task, or is about to.
    if (task === undefined || slot.filling.length > 1) continue
    if (needsUpdate(view, withoutUpdateStatus(service), slot)) continue
    if (!task.requested?.retry && needsRetry(view, service, task)) tasks.push(task)
  }
  return tasks
}

/** Whether the task's slot would otherwise stay down, or wait a long time for its restart. */
function needsRetry(view: View, service: Service, task: Task): boolean {
  if (task.status.isStopped) return true
  if (!isDesired(task)) {
    // Only a job, or a service whose completion another one awaits, is known to be finished. Any other service may be a
    // server that has quit, so it starts again even after exit code 0.
    const hasFinished = mustComplete(view, service) && hasDoneItsWork(view, service, task)
    if (!hasFinished) return true
  }
  if (!awaitsRestart(task)) return false
  return isPaused(service) || task.restart?.backoffMs !== undefined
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
  if (isJob(service.spec)) return false
  const context: SlotContext = { service, nodeOf: (id) => view.nodes.get(id) }
  return findNeededWork(slot, context) === 'update'
}

/** A slot, with the tasks that occupy it in `filling` (see `listFillingTasks`). */
type FilledSlot = RolloutSlot & { readonly filling: readonly Task[] }

/**
 * Returns the occupied slots that stay: all except those that scaling down removes, and a global service's slots on
 * paused nodes.
 */
function listSlotsToKeep(view: View, service: Service): readonly FilledSlot[] {
  if (getServiceMode(service.spec) === 'replicated') {
    const tasks = view.tasks.by('service', service.id)
    const { slots } = divideSlots(service, groupBySlot(tasks), replicatedView(view, service, tasks))
    return slots.map((slot) => ({ ...slot, slotId: { slot: slot.slot } }))
  }
  const slots: FilledSlot[] = []
  for (const tasks of listSlots(view, service)) {
    const filling = listFillingTasks(service, tasks)
    const [task] = filling
    if (task === undefined) continue
    const slotId = isGlobal(service.spec) ? getSlotId(task) : { slot: task.slot }
    if (isPausedNode(slotId, { nodeOf: (id) => view.nodes.get(id) })) continue
    slots.push({ slotId, tasks, filling })
  }
  return slots
}

/** How many tasks a change starts, restarts and stops, and whether the service is down meanwhile. */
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

/** The effect of a rollout on the slots of a service. */
interface RolloutEffect {
  /** The number of new slots. */
  readonly added: number
  /** The existing slots that get a new task. */
  readonly renewed: readonly FilledSlot[]
  /** The running tasks of the renewed slots. */
  readonly restarted: readonly Task[]
  /** The number of slots that run now. */
  readonly running: number
  /** How many of the running slots the service keeps, with or without a new task. */
  readonly remaining: number
}

/**
 * Predicts how many tasks of a replicated or global service start, restart and stop until all match the spec. Assumes
 * that the new tasks work.
 */
export function forecastRollout(view: View, service: Service, needsResources: NeedsResources): Forecast {
  const context: SlotContext = { service, nodeOf: (id) => view.nodes.get(id) }
  const effect = predictEffect(view, context)
  const { added, renewed, restarted, running, remaining } = effect
  return {
    started: added + renewed.length - restarted.length,
    restarted: restarted.length,
    stopped: running - remaining,
    downtime: predictDowntime(effect, context, needsResources),
  }
}

function predictEffect(view: View, context: SlotContext): RolloutEffect {
  const { service, nodeOf } = context
  const renewed: FilledSlot[] = []
  const restarted: Task[] = []
  let existing = 0
  let remaining = 0
  for (const slot of listSlotsToKeep(view, service)) {
    const { slotId, filling } = slot
    if ('nodeId' in slotId && !hasSlotOnNode(service, nodeOf(slotId.nodeId))) continue
    existing++
    const runningTask = filling.find(runsAsDesired)
    if (runningTask !== undefined) remaining++

    const isRetried = filling.some(({ requested }) => requested?.retry)
    if (findNeededWork(slot, context) === undefined && !isRetried) continue
    renewed.push(slot)
    if (runningTask !== undefined) restarted.push(runningTask)
  }

  const running = runningTasks(view, service)
  // A global service's tasks on paused nodes stay as they are.
  remaining += running.filter((task) => isPausedNode(getSlotId(task), context)).length
  const added = Math.max(0, countWantedSlots(view, service) - existing)
  return { added, renewed, restarted, running: running.length, remaining }
}

function countWantedSlots(view: View, service: Service): number {
  if (!isGlobal(service.spec)) return getReplicaCount(service.spec)
  return view.nodes.list().filter((node) => hasSlotOnNode(service, node) && acceptsTasks(node)).length
}

/** Predicts whether there is a moment at which no replica of a running service serves. */
function predictDowntime(
  { added, renewed, restarted, running, remaining }: RolloutEffect,
  context: SlotContext,
  needsResources: NeedsResources,
): Forecast['downtime'] {
  const { service } = context
  // Only the active task serves. A service that has just become active-passive has no other task to take over.
  if (isActivePassive(service.spec.Labels) && restarted.some((task) => !isPassive(task)))
    return running > 1 ? 'switchover' : 'temporary'
  // The service is down already, or some replica keeps its task.
  if (running === 0 || remaining > restarted.length) return 'none'
  const [old] = restarted
  // All running slots are removed.
  if (old === undefined) return added + renewed.length > 0 ? 'temporary' : 'lasting'
  // Tasks that are marked for a retry all stop at once, whatever the update settings say (see `planSlot`).
  if (restarted.every(({ requested }) => requested?.retry)) return 'temporary'

  const isUpdate = renewed.some((slot) => findNeededWork(slot, context) === 'update')
  const beginsWithCanary = isUpdate && lacksVerdict(service)
  const batchSize = beginsWithCanary ? 1 : updateRules(service).parallelism || Infinity
  // Some replicas serve while the first batch restarts.
  if (restarted.length > batchSize) return 'none'
  if (needsResources(old)) return 'temporary'
  // An update stops a running task only once enough of the new or failed replicas serve (see `mayStopAnother`). So some
  // replica serves all the time.
  const placeable = renewed.filter(({ tasks }) => !isUnplaceable(tasks))
  if (isUpdate && added + placeable.length > batchSize) return 'none'

  const order = chooseUpdateOrder(old, context)
  if (order === 'start-first') return 'none'
  if (order === 'stop-first') return 'temporary'
  // The order is not known yet. `judgeOverlap` will allow start-first only if the task accepts connections, and the
  // node has enough memory for both tasks.
  const mayBeServer = receivesTraffic(old) || !isPortless(old)
  return mayBeServer ? 'if-memory-is-short' : 'temporary'
}
