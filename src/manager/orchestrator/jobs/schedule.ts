import { nextRunMs, type TimeSpan } from '../../../model/cron.js'
import type { Timetable } from '../../../model/timetable.js'

/**
 * Limits for `CronStatus.handled`, the list of time spans in which a cron job must not run again. Each outage or clock
 * jump can add a span. More past spans are kept, because if the clock jumps far ahead, future spans look like past
 * ones.
 */
const maxSpans = { past: 20, future: 10 }

export interface DueRun {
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
 * Returns the cron job's most recent run that was scheduled at or before `nowMs`, or undefined if that run has already
 * been handled (started, or recorded as missed). Any older runs are skipped.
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

/**
 * Shortens the list to the limits in `maxSpans`, by merging the oldest time spans into one and dropping those farthest
 * in the future.
 */
function trimmed(spans: readonly TimeSpan[], nowMs: number): readonly TimeSpan[] {
  const past = spans.filter(({ fromMs }) => fromMs <= nowMs).slice(-maxSpans.past)
  const future = spans.filter(({ fromMs }) => fromMs > nowMs).slice(0, maxSpans.future)
  return [...past.map((span, at) => (at === 0 ? { ...span, fromMs: 0 } : span)), ...future]
}
