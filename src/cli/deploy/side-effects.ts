// Reports what a deployment has cost besides its services' final states: downtime, and tasks that died.
import { isDeepStrictEqual } from 'node:util'
import type { DaemonClient } from '../../client/daemon-client.js'
import { stackLabel } from '../../model/stack.js'
import type { TaskResponse } from '../../routes/schema/types.js'
import { call } from '../../routes/call.js'
import { readTimeoutMs, listTasks } from '../../deploy/tasks.js'

type Api = Pick<DaemonClient, 'json'>

export interface SideEffects {
  readonly notes: readonly string[]
  readonly warnings: readonly string[]
}

export function tasksOfStack(api: Api, stack: string): Promise<readonly TaskResponse[]> {
  return listTasks(api, { label: [`${stackLabel}=${stack}`] })
}

/**
 * @param before the stack's tasks before the deployment was stored.
 * @param hasFailed leaves out the new tasks that died, because the verdict explains the failure.
 */
export async function sideEffects(
  api: Api,
  stack: string,
  before: readonly TaskResponse[],
  hasFailed = false,
): Promise<SideEffects> {
  const stateBefore = new Map(before.map(({ ID, Status }) => [ID, Status.State]))
  const own = await tasksOfStack(api, stack)
  const created = own.filter(({ ID }) => !stateBefore.has(ID))
  const stoppedFirst = created.filter(({ Status }) => Status.StopFirstReason !== undefined)
  const neighbours = (await killedBeside(api, created)).filter(
    (task) => !own.some(({ ID }) => ID === task.ID),
  )
  // A release is often replaced because it crashes. But its successor may have taken its memory.
  const isOfOldRelease = ({ ServiceID, Spec, CreatedAt, Status }: TaskResponse) =>
    Status.Failure !== 'memory' &&
    created.some(
      (next) =>
        next.ServiceID === ServiceID &&
        Date.parse(next.CreatedAt) > Date.parse(CreatedAt) &&
        !isDeepStrictEqual(next.Spec, Spec),
    )
  const died = [
    ...own
      .filter(({ ID, Status }) => Status.State === 'failed' && stateBefore.get(ID) !== 'failed')
      .filter((task) => (hasFailed ? stateBefore.has(task.ID) : !isOfOldRelease(task))),
    ...neighbours,
  ]
  if (stoppedFirst.length + died.length === 0) return { notes: [], warnings: [] }

  const services = await call(api, 'GET /services', { signal: AbortSignal.timeout(readTimeoutMs) })
  const nameOf = ({ ServiceID }: TaskResponse) =>
    services.find(({ ID }) => ID === ServiceID)?.Spec.Name ?? ServiceID
  const note = (task: TaskResponse) =>
    `* ${nameOf(task)}: the old task stopped first, because ${task.Status.StopFirstReason}`
  const warning = (task: TaskResponse) =>
    `! ${nameOf(task)}: a task died during this deployment: ${task.Status.Err}`
  return {
    notes: [...new Set(stoppedFirst.map(note))],
    warnings: [...new Set(died.map(warning))],
  }
}

/** Returns the tasks of any stack that ran before `created`, on the same nodes, and were killed when those ran out of memory. */
async function killedBeside(api: Api, created: readonly TaskResponse[]): Promise<readonly TaskResponse[]> {
  const nodes = new Set(created.map(({ NodeID }) => NodeID))
  if (nodes.size === 0) return []
  const sinceMs = created.reduce((first, { CreatedAt }) => Math.min(first, Date.parse(CreatedAt)), Infinity)
  return (await listTasks(api, { 'desired-state': ['shutdown'] })).filter(
    ({ Status, Spec, CreatedAt, NodeID }) =>
      nodes.has(NodeID) &&
      Status.Failure === 'memory' &&
      !Spec.Resources?.Limits?.MemoryBytes &&
      Date.parse(CreatedAt) < sinceMs &&
      Date.parse(Status.Timestamp) >= sinceMs,
  )
}
