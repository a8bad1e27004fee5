import { parseDurationMs } from './duration.js'
import { SwarmError } from './errors.js'

/**
 * Reads a label whose value is a Go duration.
 * @param least the shortest valid duration, such as `1s`.
 * @returns milliseconds; undefined without the label.
 * @throws {SwarmError} InvalidArgument for a malformed or shorter value.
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
    // The error below explains the valid format.
  }
  throw new SwarmError(
    'InvalidArgument',
    `invalid label ${name}=${text}: want a duration of at least ${least}, such as 10m or 2h`,
  )
}
