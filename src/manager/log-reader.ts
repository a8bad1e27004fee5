import { backoffMs } from '../env/backoff.js'
import { LogCursors, listSelectedTasks } from './dispatcher/index.js'
import { anySignal } from '../env/any-signal.js'
import { sleep, type Env } from '../env/env.js'
import { clusterError, hasCode } from '../model/errors.js'
import {
  incompleteLogs,
  type LogBatch,
  type LogOptions,
  type LogRequest,
  type LogSelector,
  type LogStarts,
} from '../model/logs/logs.js'
import { TaskState } from '../model/tasks/task-state.js'
import type { View } from '../store/store.js'

/** The parts of a manager that `readLogs` needs. */
export interface LogReaderHost {
  readonly view: View
  /**
   * Requests logs from the current leader.
   * @throws {SwarmError} Unavailable if there is no leader, or it loses leadership.
   */
  readonly read: (request: LogRequest, signal: AbortSignal) => AsyncIterable<LogBatch>
  /** Returns a signal that aborts at the next leader change. */
  readonly leaderChanged: () => AbortSignal
  /** Aborts when this manager stops. */
  readonly stopped: AbortSignal
}

const reconnectBackoff = { firstMs: 20, maxMs: 500 }
/** How long a log request without `follow` waits for a leader to become available. */
const waitTimeoutMs = 20_000

/**
 * Streams logs across leader changes, by telling each new leader where to resume each task's log. The stream ends under
 * the same conditions as `Dispatcher.logs`.
 * @throws {SwarmError} like `Dispatcher.logs`, except that Unavailable errors are retried until this manager stops.
 * Without `follow`, throws an "incomplete logs" error if no leader appears in time.
 */
export async function* readLogs(
  env: Env,
  host: LogReaderHost,
  selector: LogSelector,
  { tail, ...options }: LogOptions,
  signal: AbortSignal,
): AsyncGenerator<LogBatch, void, undefined> {
  const { view, stopped } = host
  const starts = tail === undefined ? new Map() : computeStarts(view, selector, tail, options.follow)
  const cursors = new LogCursors({ options, starts }, (taskId) => view.tasks.get(taskId) !== undefined)
  /**
   * The nodes already reported to the reader as unreachable. Each new leader reports them again, so repeats are
   * dropped.
   */
  const away = new Set<string>()
  let heardMs = env.monotonicMs()
  let failures = 0
  while (!signal.aborted) {
    if (stopped.aborted) throw clusterError('Unavailable', 'this node is no longer a manager')
    const leaderChanged = host.leaderChanged()
    const until = anySignal([signal, stopped, leaderChanged])
    try {
      const request = { selector, options, starts: cursors.starts() }
      for await (const batch of host.read(request, until.signal)) {
        cursors.took(batch)
        if (away.size > 0) for (const { source } of batch.messages) away.delete(source.nodeId)
        const absent = batch.absent?.filter(({ nodeId }) => !away.has(nodeId)) ?? []
        for (const { nodeId } of absent) away.add(nodeId)
        if (batch.messages.length + absent.length > 0) yield { messages: batch.messages, absent }
        heardMs = env.monotonicMs()
        failures = 0
      }
      if (!stopped.aborted && !leaderChanged.aborted) return
    } catch (error) {
      if (!hasCode(error, 'Unavailable')) throw error
      if (!options.follow && env.monotonicMs() - heardMs > waitTimeoutMs)
        throw incompleteLogs(['the swarm has no leader'])
    } finally {
      until.release()
    }
    await sleep(env, backoffMs(reconnectBackoff, ++failures), signal).catch(() => undefined)
  }
}

/**
 * Returns where each task's log starts: `tail` lines from its end. With `follow`, tasks that have not started yet are
 * omitted, so their logs are read in full.
 */
function computeStarts(view: View, selector: LogSelector, tail: number, follow: boolean): LogStarts {
  const tasks = listSelectedTasks(view, selector).filter(
    ({ status }) => !follow || status.state >= TaskState.Starting,
  )
  return new Map(tasks.map(({ id }) => [id, { tail }]))
}
