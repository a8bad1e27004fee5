import type { Service, StateName, Task } from '../api/types.js'

/** One replica of a service, with its current task and its earlier tasks. */
export interface Slot {
  /** The replica's number, or the node ID for a global service. */
  readonly key: string
  readonly current: Task
  /** Newest first. */
  readonly earlier: readonly Task[]
}

const ended = new Set(['complete', 'failed', 'rejected', 'orphaned', 'shutdown', 'remove'])

export const hasFailed = (state: string): boolean => ['failed', 'rejected', 'orphaned'].includes(state)

/** Whether a task is running, or is meant to run. */
export function isActive({ DesiredState, Status }: Task): boolean {
  return !ended.has(Status.State) && DesiredState !== 'shutdown' && DesiredState !== 'remove'
}

/** The API leaves out slot 0, which is the first slot of a replicated job. */
function slotKey({ Slot: slot, NodeID, ID }: Task, mode: Service['Spec']['Mode']): string {
  return slot === undefined && mode?.ReplicatedJob === undefined ? (NodeID ?? ID) : String(slot ?? 0)
}

/** Groups tasks by replica. Omits tasks that were stopped because they were no longer needed. */
export function groupBySlot(tasks: readonly Task[], mode: Service['Spec']['Mode']): readonly Slot[] {
  const byKey = new Map<string, Task[]>()
  for (const task of tasks) {
    const key = slotKey(task, mode)
    const known = byKey.get(key)
    if (known === undefined) byKey.set(key, [task])
    else known.push(task)
  }
  const slots = [...byKey].flatMap(([key, all]) => {
    all.sort((a, b) => (a.CreatedAt < b.CreatedAt ? 1 : -1))
    const current =
      all.find((task) => isActive(task) && task.Status.State === 'running') ?? all.find(isActive) ?? all[0]
    const isGone =
      current !== undefined && !isActive(current) && ['shutdown', 'remove'].includes(current.Status.State)
    return current === undefined || isGone
      ? []
      : [{ key, current, earlier: all.filter((task) => task !== current) }]
  })
  return slots.sort((a, b) => a.key.localeCompare(b.key, 'en', { numeric: true }))
}

/** Returns the previous task if it failed and the current task is not running yet. */
export function findLastFailure({ current, earlier }: Slot): Task | undefined {
  const [last] = earlier
  const isStarting = isActive(current) && current.Status.State !== 'running' && current.NodeID !== undefined
  return isStarting && last !== undefined && hasFailed(last.Status.State) ? last : undefined
}

/** Whether a running task is only the next attempt of a service whose tasks keep ending. */
export function isInCrashLoop({ current, earlier: [last] }: Slot, state: StateName | undefined): boolean {
  // An update that starts its new task first leaves the old one running when it fails.
  const before = last !== undefined && last.CreatedAt < current.CreatedAt ? last.Status.State : ''
  return (
    (state === 'failing' || state === 'paused') &&
    current.Status.State === 'running' &&
    (hasFailed(before) || before === 'complete')
  )
}

/** Returns the task that has most recently ended although it should not have. */
export function lastDeath(tasks: readonly Task[], mode: Service['Spec']['Mode']): Task | undefined {
  const isServer = (mode?.ReplicatedJob ?? mode?.GlobalJob) === undefined
  return tasks
    .filter(({ Status }) => hasFailed(Status.State) || (Status.State === 'complete' && isServer))
    .sort((a, b) => (a.Status.Timestamp < b.Status.Timestamp ? 1 : -1))[0]
}

/** Returns a replica's name, such as `web.3`, or just the service name for a global service. */
export function slotName(serviceName: string, task: Task): string {
  return task.Slot === undefined ? serviceName : `${serviceName}.${task.Slot}`
}
