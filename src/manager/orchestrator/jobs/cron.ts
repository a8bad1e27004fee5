import type { Logger } from '../../../env/log.js'
import { cronRulesOf, nextRunMs, type RunOutcome } from '../../../model/cron.js'
import { formatDuration, nanosPerMs } from '../../../model/duration.js'
import type { Node, Service } from '../../../model/objects.js'
import { modeOf } from '../../../model/service-mode.js'
import { endedByItself, hasCompleted, newestTask } from '../../../model/task-predicates.js'
import { formatTime } from '../../../model/time.js'
import { timetableOf } from '../../../model/timetable.js'
import { startRun, withEndedRun } from '../../policy/cron-runs.js'
import type { Tx } from '../../../store/transaction.js'
import { groupByNode, groupBySlot } from '../slot.js'
import { endText } from '../status/slot-state.js'
import type { JobView } from './plan.js'
import { dueRun } from './schedule.js'

/** Cron jobs are checked at least this often, because timers do not notice when the wall clock jumps. */
const maxSleepMs = 60_000
/**
 * If a cron run was already in progress when this manager became the leader, it may have finished in the meantime. The
 * leader gives the nodes this long to report task status before it times out the run or starts the next one.
 */
const reportWaitMs = 30_000

/**
 * Ends a cron job's current run if it has timed out, and starts the next run when it is due.
 * @param leadsSinceMs when this manager became the leader, in cluster time (see `ClusterClock`).
 * @returns when to call this again, in cluster time, or Infinity if the service is not a cron job.
 */
export function followSchedule(tx: Tx, service: Service, leadsSinceMs: number, log: Logger): number {
  const { id, cron, spec } = service
  const rules = cronRulesOf(spec.Labels)
  if (cron === undefined || rules === undefined) return Infinity
  const { nowMs, clusterMs } = tx
  const startedAtMs = cron.run?.startedAtClusterMs ?? Infinity
  if (startedAtMs < leadsSinceMs && clusterMs < leadsSinceMs + reportWaitMs)
    return leadsSinceMs + reportWaitMs

  const timeoutAtMs = startedAtMs + rules.timeoutMs
  if (clusterMs >= timeoutAtMs) {
    const error = `it did not finish within ${formatDuration(rules.timeoutMs * nanosPerMs)}`
    tx.update('services', id, { cron: withEndedRun(cron, { result: 'timed-out', error }, nowMs) })
    return clusterMs
  }

  const due = dueRun(timetableOf(rules), cron.handled, nowMs, rules.catchUpMs)
  if (due === undefined)
    return Math.min(timeoutAtMs, clusterMs + Math.min(nextRunMs(cron.handled, nowMs) - nowMs, maxSleepMs))

  const next = { ...cron, handled: due.handled }
  if (due.isMissed || (cron.run !== undefined && rules.overlap === 'skip')) {
    const reason = due.isMissed ? 'its catch-up window has passed' : 'the previous run is still in progress'
    log.warn({ service: spec.Name, scheduled: formatTime(due.scheduledMs) }, `skipping a cron run: ${reason}`)
    const cause = due.isMissed ? 'late' : 'overlap'
    const afterIteration = service.jobStatus?.iteration ?? 0
    tx.update('services', id, {
      cron: { ...next, skipped: { scheduledMs: due.scheduledMs, cause, afterIteration } },
    })
  } else startRun(tx, service, next)
  return clusterMs
}

/** Records the result of the run in progress. Call this when the job has no more tasks to run. */
export function finishRun(tx: Tx, view: JobView): void {
  const { id, cron } = view.service
  // Do not finish a global job's run while a node may still reconnect. Wait until it does, or is marked as down.
  if (cron?.run === undefined || view.nodes.some(mayReturn)) return
  tx.update('services', id, { cron: withEndedRun(cron, outcomeOf(view, cron.run.iteration), tx.nowMs) })
}

function mayReturn({ status: { state }, description }: Node): boolean {
  return (state === 'unknown' || state === 'disconnected') && description !== undefined
}

function outcomeOf(view: JobView, iteration: number): RunOutcome {
  const tasks = view.tasks.filter((task) => task.jobIteration === iteration)
  const isGlobal = modeOf(view.service.spec) === 'global-job'
  if (tasks.length === 0)
    return {
      result: 'failed',
      error: isGlobal ? 'no active node meets its constraints' : 'the job has 0 replicas',
    }
  const slots = [...(isGlobal ? groupByNode(tasks) : groupBySlot(tasks)).values()]
  const failed = newestTask(slots.filter((slot) => !slot.some(hasCompleted)).flat())
  if (failed === undefined) return { result: 'succeeded', exitCode: 0 }
  const exitCode = failed.status.container?.exitCode ?? 0
  return {
    result: 'failed',
    error: endedByItself(failed) ? endText(failed, view) : `task ${failed.id} was stopped, or lost its node`,
    ...(exitCode > 0 && { exitCode }),
  }
}
