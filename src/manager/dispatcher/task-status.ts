import { isDeepStrictEqual } from 'node:util'
import type { Task, TaskStatus } from '../../model/objects.js'
import { isProxy } from '../../model/sites.js'

/** Maximum number of ports in a task status, to bound the Raft log. A port may be listed once for each IP family. */
const mostPorts = ({ endpoint }: Task) => 64 + 2 * (endpoint?.ports.length ?? 0)

/**
 * Returns the task's new status after a report from its node, or undefined if the report is outdated or a duplicate. If
 * the node reports no error, the task's `stopReason` is used as the error.
 * Behaviour: moby/swarmkit manager/dispatcher/dispatcher.go, processUpdates.
 */
export function reportedStatus(
  task: Task,
  reported: TaskStatus,
  applied: { readonly atMs: number; readonly by: string },
): TaskStatus | undefined {
  if (reported.state < task.status.state) return undefined
  const { state, timestampMs, message, err, container, ports, serving, portless, isolated } = reported
  const { localMounts, stamps, dataFault, portFault, mainPort, failure, protections, frozen } = reported
  const why = err === undefined || err === '' ? task.stopReason : err
  const status: TaskStatus = {
    state,
    timestampMs,
    message,
    ...(why === undefined ? {} : { err: why }),
    ...(failure === undefined ? {} : { failure }),
    ...(container === undefined ? {} : { container }),
    ...(ports === undefined || ports.length === 0 ? {} : { ports: ports.slice(0, mostPorts(task)) }),
    ...(localMounts === undefined ? {} : { localMounts }),
    ...(stamps === undefined ? {} : { stamps }),
    ...(dataFault === undefined ? {} : { dataFault }),
    ...(serving === undefined ? {} : { serving }),
    ...(portless === undefined ? {} : { portless }),
    ...(portFault === undefined ? {} : { portFault }),
    ...(mainPort === undefined ? {} : { mainPort }),
    ...(protections && isProxy(task.serviceAnnotations.labels) && { protections }),
    ...(frozen === undefined ? {} : { frozen }),
    ...(isolated === undefined ? {} : { isolated }),
  }
  const { appliedAtMs, appliedBy, ...known } = task.status
  if (state === known.state && isDeepStrictEqual(known, status)) return undefined
  // Keeps `appliedAtMs` when a running container starts accepting connections, because update and restart timing treat
  // it as the container's start time.
  const isSameRun = state === known.state && timestampMs === known.timestampMs
  if (isSameRun && appliedAtMs !== undefined)
    return { appliedAtMs, appliedBy: appliedBy ?? applied.by, ...status }
  return { appliedAtMs: applied.atMs, appliedBy: applied.by, ...status }
}
