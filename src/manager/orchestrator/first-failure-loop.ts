// In a crash loop, the first failure usually shows the cause, and later failures are only its consequences. This file
// saves the end of that first task's log in the store, so that users can still read it after the container is gone: in
// the task for the status, and in the table `crashes` for the time after the task.
import { stripVTControlCharacters } from 'node:util'
import { withDeadline } from '../../env/deadline.js'
import type { Env } from '../../env/env.js'
import { clusterVersion, crashesFeature } from '../../model/cluster/cluster-version.js'
import type { DeploymentCause } from '../../model/stacks/deployment.js'
import { errorText } from '../../model/errors.js'
import { wholeLines } from '../../model/logs/log-lines.js'
import type { LogBatch, LogOptions, LogSelector } from '../../model/logs/logs.js'
import type { Task } from '../../model/objects.js'
import { printable } from '../../model/text/printable.js'
import { TaskState } from '../../model/tasks/task-state.js'
import type { Tx } from '../../store/store.js'
import type { LoopFactory } from '../loop/loop.js'
import { addCrashes, hasCrashed } from './crashes.js'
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

/** Keeps the last log lines of each service's first failures, because a prune deletes the container. */
export function createFirstFailureLoop(readLogs: ReadLogs): LoopFactory {
  return ({ env, store, newQueue }) => {
    const services = newQueue()
    const note = (task: Task) => {
      if (task.serviceId !== undefined && (task.restart?.firstFailureId !== undefined || hasCrashed(task)))
        services.addAfter(task.serviceId, collectMs)
    }

    // Do not retry a read now, because some log drivers can never be read. The service's next failure tries again.
    const tryReadTail = (id: string) =>
      withDeadline(env, readTimeoutMs, (signal) => readTail(readLogs, id, signal)).catch((error: unknown) => {
        env.log.info({ task: id, err: error }, 'could not read the log of a failed task')
        return undefined
      })

    async function keepLines(serviceId: string): Promise<void> {
      const keepsCrashes = clusterVersion(store.view) >= crashesFeature.since
      if (keepsCrashes) await store.update((tx) => recordCrashes(tx, serviceId))

      const { tasks, crashes } = store.view
      const first = findFirstFailure(tasks.by('service', serviceId))
      const ids = new Set<string>()
      if (first !== undefined && first.lastLines === undefined && hasReadableLog(first)) ids.add(first.id)
      for (const { id, lastLines } of crashes.by('service', serviceId))
        if (lastLines === undefined && tasks.get(id) !== undefined) ids.add(id)

      const keep = async (id: string) => {
        const lastLines = tasks.get(id)?.lastLines ?? (await tryReadTail(id))
        if (lastLines === undefined) return
        await store.update((tx) => {
          if (id === first?.id && tx.tasks.get(id) !== undefined) tx.update('tasks', id, { lastLines })
          if (tx.crashes.get(id) !== undefined) tx.update('crashes', id, { lastLines })
        })
      }
      await Promise.all([...ids].map(keep))
    }

    store.view.tasks.unsorted().forEach(note)
    return {
      name: 'first failures',
      onChange({ table, before, after }) {
        if (table !== 'tasks' || after === undefined) return
        if (before === undefined || (hasCrashed(after) && !hasCrashed(before))) note(after)
      },
      tick: () => services.runEach(keepLines),
    }
  }
}

/**
 * The log of a container that was lost, as in a power cut, may be corrupt. Docker 20.10 crashes when it reads a corrupt
 * log of the `local` driver.
 */
function hasReadableLog({ status }: Task): boolean {
  return status.state !== TaskState.Rejected && status.failure !== 'lost'
}

function recordCrashes(tx: Tx, serviceId: string): void {
  if (tx.services.get(serviceId) === undefined) return
  const known = tx.crashes.by('service', serviceId)
  const kept = addCrashes(known, serviceId, tx.tasks.by('service', serviceId))
  for (const { id } of known) if (!kept.some((series) => series.id === id)) tx.remove('crashes', id)
  for (const series of kept) {
    const { id, count, latestMs, latestAtUnixMs } = series
    const stored = tx.crashes.get(id)
    if (stored === undefined) tx.create('crashes', series)
    else if (stored.count !== count) tx.update('crashes', id, { count, latestMs, latestAtUnixMs })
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
