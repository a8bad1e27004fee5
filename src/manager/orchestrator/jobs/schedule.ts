import { nextRunMs, type TimeSpan } from '../../../model/cron.js'
import type { Timetable } from '../../../model/timetable.js'

/**
 * Maximum number of past and future spans in `CronStatus.handled`. Each outage or clock jump can add a span. The limit
 * for the past is higher, because a clock that is far ahead makes future spans look like past ones.
 */
const maxSpans = { past: 20, future: 10 }

export interface DueRun {
  readonly scheduledMs: number
  /** True if the catch-up window has passed, so the run must not start. */
  readonly isMissed: boolean
  /** The periods in which the job needs no further run, including this run's. Store them in `CronStatus.handled`. */
  readonly handled: readonly TimeSpan[]
}

/**
 * Returns a cron job's latest scheduled run up to `nowMs`, unless it is already handled. Older runs are skipped.
 *
 * Skipped runs are not marked as handled, so if the wall clock jumps months ahead and is then corrected, the job still
 * runs in those months. Setting the clock back never repeats a run.
 */
export function dueRun(
  timetable: Timetable,
  handled: readonly TimeSpan[],
  nowMs: number,
  catchUpMs: number,
): DueRun | undefined {
  if (nextRunMs(handled, nowMs) > nowMs) return undefined
  const scheduledMs = timetable.latest(nowMs)
  const isMissed = nowMs - scheduledMs > catchUpMs
  const span = { fromMs: isMissed ? nowMs : scheduledMs, untilMs: timetable.after(nowMs) }
  return { scheduledMs, isMissed, handled: trimmed(merged([...handled, span]), nowMs) }
}

function merged(spans: readonly TimeSpan[]): readonly TimeSpan[] {
  const result: TimeSpan[] = []
  for (const span of spans.toSorted((a, b) => a.fromMs - b.fromMs)) {
    const last = result.at(-1)
    if (last === undefined || last.untilMs < span.fromMs) result.push(span)
    else result[result.length - 1] = { ...last, untilMs: Math.max(last.untilMs, span.untilMs) }
  }
  return result
}

/** Applies `maxSpans`: merges the oldest spans into one, and drops those farthest in the future. */
function trimmed(spans: readonly TimeSpan[], nowMs: number): readonly TimeSpan[] {
  const past = spans.filter(({ fromMs }) => fromMs <= nowMs).slice(-maxSpans.past)
  const future = spans.filter(({ fromMs }) => fromMs > nowMs).slice(0, maxSpans.future)
  return [...past.map((span, at) => (at === 0 ? { ...span, fromMs: 0 } : span)), ...future]
}
