import { Cron } from 'croner'
import { memoize } from '../../env/memoize.js'
import { cronLabel, timezoneLabel, type CronRules } from './cron.js'
import { lastTimeMs } from '../text/time.js'
import { badLabel } from '../labels/index.js'

/** Looks up the times at which a cron schedule fires. All times are Unix timestamps in milliseconds. */
export interface CronSchedule {
  /** Returns the first scheduled time after `ms`. */
  after(ms: number): number
  /** Returns the latest scheduled time at or before `ms`. */
  latest(ms: number): number
}

/**
 * Options for the croner library. `no-wildcard` handles daylight saving time as Vixie cron does: a job with a fixed
 * time, such as `30 2,14 * * *`, runs exactly once for 02:30 even if the clock change skips or repeats that hour.
 * `sloppyRanges` lets a step have a start without an end, as in `0/15`.
 */
const options = { mode: '5-part', fixedTimeRule: 'no-wildcard', sloppyRanges: true } as const

const keptIntervals = 8

// oxlint-disable-next-line no-restricted-globals -- converts a given time, reads no clock
const toDate = (ms: number) => new Date(ms)

const getScheduleParser = memoize((timezone: string) =>
  memoize((schedule: string): CronSchedule => {
    // This only parses the schedule: croner does not start a timer unless it is given a callback.
    const cron = new Cron(schedule, { ...options, timezone })
    // Croner's look-ups are slow, and control loops mostly ask about the same few intervals again.
    let intervals: readonly { readonly fromMs: number; readonly nextMs: number }[] = []
    return {
      after(ms) {
        const known = intervals.find(({ fromMs, nextMs }) => fromMs <= ms && ms < nextMs)
        if (known !== undefined) return known.nextMs
        const nextMs = cron.nextRun(toDate(ms))?.getTime() ?? lastTimeMs
        intervals = [{ fromMs: ms, nextMs }, ...intervals].slice(0, keptIntervals)
        return nextMs
      },
      latest: (ms) => cron.previousRuns(1, toDate(ms + 1))[0]?.getTime() ?? 0,
    }
  }),
)

/** Returns the times of a schedule that `checkSchedule` has accepted. */
export function parseSchedule({
  schedule,
  timezone,
}: Pick<CronRules, 'schedule' | 'timezone'>): CronSchedule {
  return getScheduleParser(timezone)(schedule)
}

/** @throws {SwarmError} InvalidArgument for an unknown time zone, or a schedule that is malformed or never due. */
export function checkSchedule(
  { schedule, timezone }: Pick<CronRules, 'schedule' | 'timezone'>,
  label = cronLabel,
): void {
  const invalid = (name: string, value: string, text: string) =>
    badLabel(name, `invalid label ${name}=${value}: ${text}`)
  // The croner library treats an empty time zone as the host's, and a schedule with a colon as a date. Reject both.
  if (timezone === '' || !Cron.validate('@daily', { timezone }).valid)
    throw invalid(timezoneLabel, timezone, 'want an IANA time zone, such as Europe/Berlin')
  if (schedule.includes(':') || !Cron.validate(schedule, options).valid)
    throw invalid(label, schedule, 'want minute, hour, day, month and weekday, such as "0 3 * * *"')
  if (parseSchedule({ schedule, timezone }).after(0) === lastTimeMs)
    throw invalid(label, schedule, 'this day does not exist; want a schedule such as "0 3 * * *"')
}
