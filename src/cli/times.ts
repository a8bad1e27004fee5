import { InvalidArgumentError } from 'commander'
import { durationMs } from '../model/labels/parsers.js'
import { completeTime, formatTime, parseTime } from '../model/text/time.js'
import { env } from './env.js'
import { formatHumanDuration } from '../model/text/duration.js'

/**
 * Parses a time, the start of a day in UTC, or an age such as `24h` into Unix ms. A time without a zone is local.
 * @throws {InvalidArgumentError} for any other text.
 */
export function parseMomentMs(text: string, nowMs: number): number {
  const ageMs = durationMs(text)
  if (ageMs !== undefined) return nowMs - ageMs
  const ms = parseTime(completeTime(text, 'local')) ?? parseTime(`${text}T00:00:00Z`)
  if (ms !== undefined) return ms
  throw new InvalidArgumentError('It must be like 24h, 7d, 2027-01-07 or 2027-01-07T12:00:00Z.')
}

/** Turns an age or a time into an RFC 3339 time. Returns a day as it is. @throws like `parseMomentMs`. */
export function timeOrDay(text: string, nowMs = env.nowMs()): string {
  const ms = parseMomentMs(text, nowMs)
  return durationMs(text) === undefined ? completeTime(text, 'local') : formatTime(ms)
}

/** Removes the fractions of a second from a timestamp. */
export function timeText(time = ''): string {
  return time.replace(/\.\d+/, '')
}

/** Formats a past time as Docker's tables do, such as `About a minute ago`. Returns `-` if there is no time. */
export function formatAge(time: string | undefined, nowMs = env.nowMs()): string {
  const ms = parseTime(time ?? '')
  return ms === undefined ? '-' : `${formatHumanDuration(nowMs - ms)} ago`
}

/** Formats a time that may be ahead or past, for use in a phrase: `in 3 weeks`, or `about a minute ago`. */
export function formatRelativeTime(time: string | undefined, nowMs = env.nowMs()): string {
  const ms = parseTime(time ?? '')
  if (ms !== undefined && ms > nowMs) return `in ${formatHumanDuration(ms - nowMs).toLowerCase()}`
  return formatAge(time, nowMs).toLowerCase()
}
