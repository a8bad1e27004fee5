import { isDeepStrictEqual } from 'node:util'
import type { Task, TaskStatus } from '../../model/objects.js'

/** The engine may choose another number for each address family. More ports would only fill the log. */
const mostPorts = ({ endpoint }: Task) => 64 + 2 * (endpoint?.ports.length ?? 0)

/**
 * The status that `task` gets by a report of its node, or undefined when it brings nothing: states never
 * go back, and the same again is no news. Why the cluster stopped the task stays its error, unless the node
 * has one of its own.
 * Behaviour: moby/swarmkit manager/dispatcher/dispatcher.go, processUpdates.
 */
export function reportedStatus(
  task: Task,
  reported: TaskStatus,
  applied: { readonly atMs: number; readonly by: string },
): TaskStatus | undefined {
  if (reported.state < task.status.state) return undefined
  const { state, timestampMs, message, err, container, ports, localMounts, serving, portless, isolated } =
    reported
  const why = err === undefined || err === '' ? task.stopReason : err
  const status: TaskStatus = {
    state,
    timestampMs,
    message,
    ...(why === undefined ? {} : { err: why }),
    ...(container === undefined ? {} : { container }),
    ...(ports === undefined || ports.length === 0 ? {} : { ports: ports.slice(0, mostPorts(task)) }),
    ...(localMounts === undefined ? {} : { localMounts }),
    ...(serving === undefined ? {} : { serving }),
    ...(portless === undefined ? {} : { portless }),
    ...(isolated === undefined ? {} : { isolated }),
  }
  const { appliedAtMs, appliedBy, ...known } = task.status
  if (state === known.state && isDeepStrictEqual(known, status)) return undefined
  // A container that begins to serve has run all along: updates and restarts count from then.
  const isSameRun = state === known.state && timestampMs === known.timestampMs
  if (isSameRun && appliedAtMs !== undefined)
    return { appliedAtMs, appliedBy: appliedBy ?? applied.by, ...status }
  return { appliedAtMs: applied.atMs, appliedBy: applied.by, ...status }
}
