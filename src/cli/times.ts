import { InvalidArgumentError } from 'commander'
import { durationMs } from '../model/labels/parsers.js'
import { parseTime } from '../model/time.js'

/** Like `durationMs`, but also takes whole days, such as `30d`. */
export function longDurationMs(text: string): number | undefined {
  return /^\d{1,5}d$/.test(text) ? Number.parseInt(text) * 86_400_000 : durationMs(text)
}

/**
 * Turns an age such as `24h` into an RFC 3339 time. Returns a time or a day as it is.
 * @throws {InvalidArgumentError} for any other text.
 */
export function timeOrDay(text: string, nowMs = new Date().getTime()): string {
  const ageMs = longDurationMs(text)
  if (ageMs !== undefined) return new Date(nowMs - ageMs).toISOString()
  if ((parseTime(text) ?? parseTime(`${text}T00:00:00Z`)) !== undefined) return text
  throw new InvalidArgumentError('It must be like 24h, 7d, 2027-01-07 or 2027-01-07T12:00:00Z.')
}
