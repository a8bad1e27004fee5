import { Cron } from 'croner'
import { memoize } from '../env/memoize.js'
import { cronLabel, timezoneLabel, type CronRules } from './cron.js'
import { SwarmError } from './errors.js'
import { lastTimeMs } from './time.js'

/** The times of a cron schedule, in Unix ms. */
export interface Timetable {
  /** The first time after `ms`. */
  after(ms: number): number
  /** The latest time at or before `ms`. */
  latest(ms: number): number
}

/** With `no-wildcard`, `30 2,14 * * *` runs once at 02:30 even if that hour is missing or doubled, as in Vixie cron. */
const options = { mode: '5-part', fixedTimeRule: 'no-wildcard' } as const

// oxlint-disable-next-line no-restricted-globals -- converts a given time, reads no clock
const dateOf = (ms: number) => new Date(ms)

const timetablesIn = memoize((timezone) =>
  memoize((schedule): Timetable => {
    // Without a callback, croner starts no timer.
    const cron = new Cron(schedule, { ...options, timezone })
    return {
      after: (ms) => cron.nextRun(dateOf(ms))?.getTime() ?? lastTimeMs,
      latest: (ms) => cron.previousRuns(1, dateOf(ms + 1))[0]?.getTime() ?? 0,
    }
  }),
)

/** Returns the times of a schedule that `checkTimetable` has accepted. */
export function timetableOf({ schedule, timezone }: Pick<CronRules, 'schedule' | 'timezone'>): Timetable {
  return timetablesIn(timezone)(schedule)
}

/** @throws {SwarmError} InvalidArgument for an unknown time zone, or a schedule that is malformed or never due. */
export function checkTimetable({ schedule, timezone }: Pick<CronRules, 'schedule' | 'timezone'>): void {
  const invalid = (text: string) => new SwarmError('InvalidArgument', `invalid label ${text}`)
  // croner takes an empty zone for the host's own, and a text with a colon for a single date.
  if (timezone === '' || !Cron.validate('@daily', { timezone }).valid)
    throw invalid(`${timezoneLabel}=${timezone}: want an IANA time zone, such as Europe/Berlin`)
  if (schedule.includes(':') || !Cron.validate(schedule, options).valid)
    throw invalid(`${cronLabel}=${schedule}: want minute, hour, day, month and weekday, such as "0 3 * * *"`)
  if (timetableOf({ schedule, timezone }).after(0) === lastTimeMs)
    throw invalid(`${cronLabel}=${schedule}: this day does not exist; want a schedule such as "0 3 * * *"`)
}
