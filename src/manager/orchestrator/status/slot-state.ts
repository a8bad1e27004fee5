import { isOutOfService } from '../../../model/node-absence.js'
import type { Node, Service, Task } from '../../../model/objects.js'
import { TaskState, taskStateName } from '../../../model/task-state.js'
import { isUnstable } from '../restart-policy.js'
import { endedByItself, fillingTasks, newestTask } from '../slot.js'
import { isLive, modeOf } from '../spec.js'
import { isTaskDirty } from '../dirty.js'

/** How one replica stands. */
export interface SlotState {
  /**
   * `failing`: its last task failed, and none has run for long since.
   * `done`: its task ended well, and the restart policy leaves it at that.
   */
  readonly state: 'running' | 'done' | 'waiting' | 'failing'
  /** Why it is failing or waiting; else empty. */
  readonly reason: string
  /** Its task is still to be replaced by one with the present spec. */
  readonly isOutdated: boolean
}

export interface SlotFacts {
  readonly service: Service
  readonly nodeOf: (id: string) => Node | undefined
  /** Cluster time. */
  readonly nowMs: number
}

/** Undefined where the slot is to get a new task, or to go. */
export function slotState(tasks: readonly Task[], facts: SlotFacts): SlotState | undefined {
  const desired = tasks.filter(isDesired)
  const filling = desired.length > 0 ? desired : fillingTasks(facts.service, tasks)
  const running = filling.find((task) => isSeenRunning(task, facts.nodeOf))
  const task = running ?? newestTask(filling)
  if (task === undefined) return undefined
  const isOutdated = mustBeReplaced(task, facts)
  if (task.status.state === TaskState.Complete && !isLive(task))
    return { state: 'done', reason: '', isOutdated }
  const failed = lastFailure(tasks, task)
  if (running !== undefined && (failed === undefined || !isUnstable(running, facts.nowMs))) {
    return { state: 'running', reason: '', isOutdated }
  }
  // The scheduler's message about the next attempt is more recent.
  if (failed === undefined || hasPlacementError(task)) {
    return { state: 'waiting', reason: waitingReason(task, facts), isOutdated }
  }
  return { state: 'failing', reason: failureReason(failed, task, facts), isOutdated }
}

/** Nothing is known of what runs on a node that is down. */
export function isSeenRunning(task: Task, nodeOf: SlotFacts['nodeOf']): boolean {
  return task.status.state === TaskState.Running && !isOutOfService(nodeOf(task.nodeId ?? ''))
}

/** Is meant to run, or to run to its end. */
export function isDesired({ desiredState }: Task): boolean {
  return desiredState <= TaskState.Complete
}

/** The task itself, or the one whose place it took. Failures of another spec tell nothing about this one. */
function lastFailure(tasks: readonly Task[], task: Task): Task | undefined {
  const last = endedByItself(task) ? task : newestTask(tasks.filter((other) => !isDesired(other)))
  if (last === undefined || last.specVersion !== task.specVersion) return undefined
  return endedByItself(last) && last.status.state !== TaskState.Complete ? last : undefined
}

/** A global service leaves the tasks on a paused node as they are. */
function mustBeReplaced(task: Task, { service, nodeOf }: SlotFacts): boolean {
  const node = nodeOf(task.nodeId ?? '')
  const isLeft = modeOf(service.spec) === 'global' && node?.spec.Availability === 'pause'
  return !isLeft && isTaskDirty(service, task, node)
}

/** The scheduler has found no node for it. */
export function hasPlacementError({ status }: Task): boolean {
  return status.state < TaskState.Assigned && (status.err ?? '') !== ''
}

function waitingReason(task: Task, { nodeOf }: SlotFacts): string {
  const { state, err = '' } = task.status
  if (err !== '') return `${nameOf(task)}: ${err}`
  const node = nodeOf(task.nodeId ?? '')
  if (node?.status.state === 'down' || node?.status.state === 'disconnected')
    return `${nameOf(task)}: node ${hostnameOf(node)} is ${node.status.state}`
  const place = node === undefined ? '' : ` on ${hostnameOf(node)}`
  return `${nameOf(task)} is ${taskStateName(state)}${place}`
}

function failureReason(failed: Task, current: Task, { nodeOf }: SlotFacts): string {
  const node = nodeOf(failed.nodeId ?? '')
  const place = node === undefined ? '' : ` on ${hostnameOf(node)}`
  const { state, err = '', message } = failed.status
  const text = `${nameOf(failed)} ${taskStateName(state)}${place}: ${err === '' ? message : err}`
  if (!isDesired(current)) return `${text}; its restart policy does not start it again`
  const { quickFailures = 0 } = current.restart ?? {}
  return quickFailures > 1 ? `${text} (${quickFailures} failures in a row)` : text
}

function nameOf({ serviceAnnotations, slot, nodeId = '' }: Task): string {
  return slot === 0 ? `${serviceAnnotations.name}.${nodeId}` : `${serviceAnnotations.name}.${slot}`
}

function hostnameOf({ id, description }: Node): string {
  return description?.Hostname ?? id
}
