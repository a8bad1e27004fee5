import { parseDurationMs } from './duration.js'
import { SwarmError } from './errors.js'

/**
 * Parses a label whose value is a Go duration, such as `10m`.
 * @param least the minimum allowed duration, such as `1s`.
 * @returns the duration in milliseconds, or undefined if the label is not set.
 * @throws {SwarmError} InvalidArgument if the value is malformed or below the minimum.
 */
export function durationLabelMs(
  labels: Readonly<Record<string, string>> | undefined,
  name: string,
  least: string,
): number | undefined {
  const text = labels?.[name]
  if (text === undefined) return undefined
  try {
    const ms = parseDurationMs(text)
    if (ms >= parseDurationMs(least)) return ms
  } catch {
    // Fall through to the error below, which explains the valid format.
  }
  throw new SwarmError(
    'InvalidArgument',
    `invalid label ${name}=${text}: want a duration of at least ${least}, such as 10m or 2h`,
  )
}
