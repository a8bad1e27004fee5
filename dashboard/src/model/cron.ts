import type { ServiceState } from '../api/types.js'
import { ago } from './format.js'

type Cron = NonNullable<ServiceState['cron']>

/** Formats the last result: `succeeded 3 h ago`. */
export function lastRunText({ lastRun }: Cron, now: number): string {
  return lastRun === undefined ? 'none' : `${lastRun.result} ${ago(lastRun.endedAt, now)}`
}

/** Formats the next run in the browser's time zone: `Sun, Dec 27, 03:00 GMT+1`. */
export function nextRunText({ nextRunAt }: Cron): string {
  return new Date(nextRunAt).toLocaleString('en', {
    weekday: 'short',
    month: 'short',
    day: 'numeric',
    hour: '2-digit',
    minute: '2-digit',
    hourCycle: 'h23',
    timeZoneName: 'short',
  })
}

/** Describes a cron job in one line. */
export function cronSummary(cron: Cron, now: number): string {
  const last = cron.run === undefined ? `last run: ${lastRunText(cron, now)}` : 'runs now'
  return `${last} · next: ${nextRunText(cron)}`
}
