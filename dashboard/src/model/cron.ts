import type { ServiceState } from '../api/types.js'
import { ago, dateText, listText } from './format.js'

type Cron = NonNullable<ServiceState['cron']>

/** Formats the last result: `succeeded 3 h ago`. */
export function lastRunText({ lastRun }: Cron, now: number): string {
  return lastRun === undefined ? 'none' : `${lastRun.result} ${ago(lastRun.endedAt, now)}`
}

/** Describes a cron job in one line. */
export function cronSummary(cron: Cron, now: number): string {
  const last = cron.run === undefined ? `last run: ${lastRunText(cron, now)}` : 'runs now'
  return `${last} · next: ${dateText(cron.nextRunAt)}`
}

const nicknames = new Map([
  ['@hourly', '0 * * * *'],
  ['@daily', '0 0 * * *'],
  ['@midnight', '0 0 * * *'],
  ['@weekly', '0 0 * * 0'],
  ['@monthly', '0 0 1 * *'],
])
const weekdays = ['Sunday', 'Monday', 'Tuesday', 'Wednesday', 'Thursday', 'Friday', 'Saturday']

/** Puts a schedule into words: `every day at 03:00 UTC`. An unusual one stays as it is written. */
export function scheduleText(schedule: string, timezone = 'UTC'): string {
  const fields = (nicknames.get(schedule) ?? schedule).trim().split(/\s+/)
  const [minute = '', hour = '', day = '', month = '', weekday = ''] = fields
  const days = month === '*' ? daysText(day, weekday) : undefined
  if (days !== undefined && /^\d+$/.test(minute) && /^[\d,]+$/.test(hour)) {
    const times = hour.split(',').map((one) => `${one.padStart(2, '0')}:${minute.padStart(2, '0')}`)
    return `${days} at ${listText(times)} ${timezone}`
  }
  const isDaily = [day, month, weekday].every((field) => field === '*')
  return (isDaily ? intervalText(minute, hour) : undefined) ?? `${schedule} (${timezone})`
}

function daysText(day: string, weekday: string): string | undefined {
  if (day !== '*') return weekday === '*' && /^\d+$/.test(day) ? `on day ${day} of each month` : undefined
  if (weekday === '*') return 'every day'
  const names = weekday.split(/[,-]/).map((one) => weekdays[Number(one) % 7] ?? '')
  if (/^\d-\d$/.test(weekday)) return names.join(' to ')
  return /^\d(,\d)*$/.test(weekday) ? `every ${listText(names)}` : undefined
}

function intervalText(minute: string, hour: string): string | undefined {
  if (/^\d+$/.test(minute)) return stepText(hour, 'hour', 24)
  return hour === '*' ? stepText(minute, 'minute', 60) : undefined
}

/** A step that does not divide the `range` of its field gives uneven pauses, so it has no such words. */
function stepText(field: string, unit: string, range: number): string | undefined {
  const step = field === '*' ? 1 : Number(/^\*\/(\d+)$/.exec(field)?.[1])
  if (range % step !== 0) return undefined
  return step === 1 ? `every ${unit}` : `every ${step} ${unit}s`
}
