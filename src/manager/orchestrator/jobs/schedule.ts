import { nextRunMs, type TimeSpan } from '../../../model/cron.js'
import type { Timetable } from '../../../model/timetable.js'

/**
 * Each outage or clock step can add a span, so their number is limited. The past gets more, because under a clock that
 * is far ahead it also holds the spans of the future.
 */
const maxSpans = { past: 20, future: 10 }

export interface DueRun {
  readonly scheduledMs: number
  /** True if the catch-up window has passed, so the run must not start. */
  readonly isMissed: boolean
  /** The job's new `CronStatus.handled`. */
  readonly handled: readonly TimeSpan[]
}

/**
 * Returns the latest scheduled time up to `nowMs`, unless it is already handled. Earlier times get no run of their own.
 *
 * Times without a run stay unhandled. So a wall clock that was months ahead does not silence the job after it returns,
 * and a clock that steps back repeats nothing.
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

/** Closes the oldest gaps, and forgets the farthest spans of the future. */
function trimmed(spans: readonly TimeSpan[], nowMs: number): readonly TimeSpan[] {
  const past = spans.filter(({ fromMs }) => fromMs <= nowMs).slice(-maxSpans.past)
  const future = spans.filter(({ fromMs }) => fromMs > nowMs).slice(0, maxSpans.future)
  return [...past.map((span, at) => (at === 0 ? { ...span, fromMs: 0 } : span)), ...future]
}
