// Starts and ends the runs of cron jobs. Schedules follow the leader's wall clock, which can jump. So each job stores
// the time spans that it has already handled (`CronStatus.handled`), and never runs twice for the same time. Timeouts
// use cluster time, which does not jump.
import type { Logger } from '../../../env/log.js'
import { parseCronRules, nextRunMs, type RunOutcome, type TimeSpan } from '../../../model/services/cron.js'
import { formatDuration, nanosPerMs } from '../../../model/text/duration.js'
import type { Node, Service } from '../../../model/objects.js'
import { getServiceMode } from '../../../model/services/service-mode.js'
import { endedByItself, hasCompleted, findNewestTask } from '../../../model/tasks/task-predicates.js'
import { formatTime } from '../../../model/text/time.js'
import { parseSchedule, type CronSchedule } from '../../../model/services/schedule.js'
import { startRun, withEndedRun } from '../../policy/cron-runs.js'
import { addRecentRun } from '../../policy/recent-runs.js'
import type { Tx } from '../../../store/transaction.js'
import { groupByNode, groupBySlot } from '../slot.js'
import { describeEndedTask } from '../status/slot-state.js'
import type { JobView } from './plan.js'

/** Cron jobs are checked at least this often, because timers do not notice when the wall clock jumps. */
const maxSleepMs = 60_000
/**
 * If a cron run was already in progress when this manager became the leader, it may have finished in the meantime. The
 * leader gives the nodes this long to report task status before it times out the run or starts the next one.
 */
const reportWaitMs = 30_000

/**
 * Limits for `CronStatus.handled`, the list of time spans in which a cron job must not run again. Each outage or clock
 * jump can add a span. More past spans are kept, because if the clock jumps far ahead, future spans look like past
 * ones.
 */
const maxSpans = { past: 20, future: 10 }

interface DueRun {
  readonly scheduledMs: number
  /** True if the run is later than the job's catch-up window allows, so it must be skipped. */
  readonly isMissed: boolean
  /**
   * The new value for `CronStatus.handled`: the time spans in which the job must not run again. It includes the span
   * that this run covers.
   */
  readonly handled: readonly TimeSpan[]
}

/**
 * Ends a cron job's current run if it has timed out, and starts the next run when it is due.
 * @param leadsSinceMs when this manager became the leader, in cluster time (see `ClusterClock`).
 * @returns when to call this again, in cluster time, or Infinity if the service is not a cron job.
 */
export function followSchedule(tx: Tx, service: Service, leadsSinceMs: number, log: Logger): number {
  const { id, cron, spec } = service
  const rules = parseCronRules(spec.Labels)
  if (cron === undefined || rules === undefined) return Infinity
  const { nowMs, clusterMs } = tx
  const startedAtMs = cron.run?.startedAtClusterMs ?? Infinity
  if (startedAtMs < leadsSinceMs && clusterMs < leadsSinceMs + reportWaitMs)
    return leadsSinceMs + reportWaitMs

  const timeoutAtMs = startedAtMs + rules.timeoutMs
  if (clusterMs >= timeoutAtMs) {
    const error = `it did not finish within ${formatDuration(rules.timeoutMs * nanosPerMs)}`
    tx.update('services', id, { cron: withEndedRun(tx, cron, { result: 'timed-out', error }) })
    return clusterMs
  }

  const due = findDueRun(parseSchedule(rules), cron.handled, nowMs, rules.catchUpMs)
  if (due === undefined) {
    const sleepMs = Math.min(nextRunMs(cron.handled, nowMs) - nowMs, maxSleepMs)
    return Math.min(timeoutAtMs, clusterMs + sleepMs)
  }

  const next = { ...cron, handled: due.handled }
  if (due.isMissed || (cron.run !== undefined && rules.overlap === 'skip')) {
    const reason = due.isMissed ? 'its catch-up window had passed' : 'the previous run was still in progress'
    log.warn({ service: spec.Name, scheduled: formatTime(due.scheduledMs) }, `skipping a cron run: ${reason}`)
    const cause = due.isMissed ? 'late' : 'overlap'
    const afterIteration = service.jobStatus?.iteration ?? 0
    const history = addRecentRun(tx, cron, { result: 'skipped', startedAtMs: due.scheduledMs, error: reason })
    tx.update('services', id, {
      cron: { ...next, ...history, skipped: { scheduledMs: due.scheduledMs, cause, afterIteration } },
    })
  } else startRun(tx, service, next)
  return clusterMs
}

/** Records the result of the run in progress. Call this when the job has no more tasks to run. */
export function finishRun(tx: Tx, view: JobView): void {
  const { id, cron } = view.service
  // Do not finish a global job's run while a node may still reconnect. Wait until it does, or is marked as down.
  if (cron?.run === undefined || view.nodes.some(mayComeBack)) return
  tx.update('services', id, { cron: withEndedRun(tx, cron, getRunOutcome(view, cron.run.iteration)) })
}

function mayComeBack({ status: { state }, description }: Node): boolean {
  return (state === 'unknown' || state === 'disconnected') && description !== undefined
}

function getRunOutcome(view: JobView, iteration: number): RunOutcome {
  const tasks = view.tasks.filter((task) => task.jobIteration === iteration)
  const isGlobal = getServiceMode(view.service.spec) === 'global-job'
  if (tasks.length === 0)
    return {
      result: 'failed',
      error: isGlobal ? 'no active node meets its constraints' : 'the job has 0 replicas',
    }
  const slots = isGlobal ? groupByNode(tasks) : groupBySlot(tasks)
  const failedSlots = [...slots.values()].filter((slotTasks) => !slotTasks.some(hasCompleted))
  const failed = findNewestTask(failedSlots.flat())
  if (failed === undefined) return { result: 'succeeded', exitCode: 0 }
  const exitCode = failed.status.container?.exitCode ?? 0
  return {
    result: 'failed',
    error: endedByItself(failed) ? describeEndedTask(failed, view) : 'its task was stopped, or lost its node',
    ...(exitCode > 0 && { exitCode }),
  }
}

/**
 * Returns the cron job's most recent run that was scheduled at or before `nowMs`, or undefined if that run has already
 * been handled (started, or recorded as missed). Any older runs are skipped.
 *
 * Skipped runs are not marked as handled, so if the wall clock jumps months ahead and is then corrected, the job still
 * runs in those months. Setting the clock back never repeats a run.
 */
function findDueRun(
  cronSchedule: CronSchedule,
  handled: readonly TimeSpan[],
  nowMs: number,
  catchUpMs: number,
): DueRun | undefined {
  if (nextRunMs(handled, nowMs) > nowMs) return undefined
  const scheduledMs = cronSchedule.latest(nowMs)
  const isMissed = nowMs - scheduledMs > catchUpMs
  const span = { fromMs: isMissed ? nowMs : scheduledMs, untilMs: cronSchedule.after(nowMs) }
  return { scheduledMs, isMissed, handled: trimSpans(mergeSpans([...handled, span]), nowMs) }
}

function mergeSpans(spans: readonly TimeSpan[]): readonly TimeSpan[] {
  const result: TimeSpan[] = []
  for (const span of spans.toSorted((a, b) => a.fromMs - b.fromMs)) {
    const last = result.at(-1)
    if (last === undefined || last.untilMs < span.fromMs) result.push(span)
    else result[result.length - 1] = { ...last, untilMs: Math.max(last.untilMs, span.untilMs) }
  }
  return result
}

/**
 * Shortens the list to the limits in `maxSpans`, by merging the oldest time spans into one and dropping those farthest
 * in the future.
 */
function trimSpans(spans: readonly TimeSpan[], nowMs: number): readonly TimeSpan[] {
  const past = spans.filter(({ fromMs }) => fromMs <= nowMs).slice(-maxSpans.past)
  const future = spans.filter(({ fromMs }) => fromMs > nowMs).slice(0, maxSpans.future)
  return [...past.map((span, at) => (at === 0 ? { ...span, fromMs: 0 } : span)), ...future]
}
