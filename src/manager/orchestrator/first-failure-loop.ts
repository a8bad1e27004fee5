// In a crash loop, the first failure usually shows the cause, and later failures are only its consequences. This file
// saves the end of that first task's log in the store, so that users can still read it after the container is gone.
import { stripVTControlCharacters } from 'node:util'
import { withDeadline } from '../../env/deadline.js'
import type { Env } from '../../env/env.js'
import type { DeploymentCause } from '../../model/stacks/deployment.js'
import { errorText } from '../../model/errors.js'
import { wholeLines } from '../../model/logs/log-lines.js'
import type { LogBatch, LogOptions, LogSelector } from '../../model/logs/logs.js'
import type { Task } from '../../model/objects.js'
import { printable } from '../../model/text/printable.js'
import { TaskState } from '../../model/tasks/task-state.js'
import type { LoopFactory } from '../loop/loop.js'
import { findFirstFailure } from './restart-policy.js'

export type ReadLogs = (
  selector: LogSelector,
  options: LogOptions,
  signal: AbortSignal,
) => AsyncIterable<LogBatch>

/** Limits the stored lines, because the log is untrusted input, and every manager stores a copy. */
const logLimits = { lines: 20, lineBytes: 300 }
const readTimeoutMs = 10_000
/** How long a failed deployment waits for a task's log before its result is stored without the log. */
const verdictTimeoutMs = 3000
/** The delay before logs are fetched. Replicas often fail together, and the status shows only one of them. */
const collectMs = 1000

/** Copies the last log lines of each service's first failure into its task, because a prune deletes the container. */
export function createFirstFailureLoop(readLogs: ReadLogs): LoopFactory {
  return ({ env, store, newQueue }) => {
    const services = newQueue()
    const note = ({ serviceId, restart }: Task) => {
      if (serviceId !== undefined && restart?.firstFailureId !== undefined)
        services.addAfter(serviceId, collectMs)
    }

    async function keepLines(serviceId: string): Promise<void> {
      const task = findFirstFailure(store.view.tasks.by('service', serviceId))
      if (task === undefined || task.lastLines !== undefined || task.status.state === TaskState.Rejected)
        return
      // Do not read the log of a container that was lost, as in a power cut. The log file may be corrupt, and Docker
      // 20.10 crashes when it reads a corrupt log of the `local` driver.
      if (task.status.failure === 'lost') return
      const { id } = task
      const lastLines = await withDeadline(env, readTimeoutMs, (signal) =>
        readTail(readLogs, id, signal),
      ).catch(
        // Do not retry now, because some log drivers can never be read. The service's next restart tries again.
        (error: unknown) => env.log.info({ task: id, err: error }, 'could not read the log of a failed task'),
      )
      if (lastLines === undefined) return
      await store.update((tx) => {
        if (tx.tasks.get(id) !== undefined) tx.update('tasks', id, { lastLines })
      })
    }

    store.view.tasks.unsorted().forEach(note)
    return {
      name: 'first failures',
      onChange({ table, before, after }) {
        if (table === 'tasks' && before === undefined && after !== undefined) note(after)
      },
      tick: () => services.runEach(keepLines),
    }
  }
}

/**
 * Adds the failed task's last log lines to the cause of a deployment's failure, or else the error from reading them.
 */
export async function withLastLines(
  env: Env,
  readLogs: ReadLogs,
  cause: DeploymentCause,
): Promise<DeploymentCause> {
  const { taskId } = cause
  if (taskId === undefined || cause.lastLines !== undefined || cause.logError !== undefined) return cause
  return withDeadline(env, verdictTimeoutMs, (signal) => readTail(readLogs, taskId, signal)).then(
    (lastLines) => ({ ...cause, lastLines }),
    (error: unknown) => ({
      ...cause,
      logError: printable(errorText(error), ' ').slice(0, logLimits.lineBytes),
    }),
  )
}

async function readTail(readLogs: ReadLogs, taskId: string, signal: AbortSignal): Promise<readonly string[]> {
  const options = { stdout: true, stderr: true, follow: false, tail: logLimits.lines }
  const lines: string[] = []
  const batches = readLogs({ serviceIds: [], taskIds: [taskId] }, options, signal)
  for await (const { messages } of wholeLines(batches)) {
    for (const { data } of messages.slice(0, logLimits.lines - lines.length))
      lines.push(
        printable(stripVTControlCharacters(data.toString('utf8', 0, logLimits.lineBytes)), ' ').trimEnd(),
      )
    if (lines.length === logLimits.lines) break
  }
  signal.throwIfAborted()
  return lines
}
