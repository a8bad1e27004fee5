import { badRequest } from '../../model/errors.js'
import type { Query } from './query.js'

/**
 * Parses a query parameter that holds a Unix time, such as `1700000000` or `1700000000.123456789`.
 * Behaviour: moby api/types/time, ParseTimestamps.
 * @returns nanoseconds, or undefined if the parameter is absent.
 * @throws {SwarmError} InvalidArgument, with a message that begins with `what`.
 */
export function timestampNs(query: Query, name: string, what: string): bigint | undefined {
  const text = query[name] ?? ''
  if (text === '') return undefined
  const [seconds = '', fraction = ''] = text.split(/\.(.*)/s)
  for (const part of [seconds, ...(text.includes('.') ? [fraction] : [])]) {
    if (/^[+-]?\d{1,18}$/.test(part)) continue
    throw badRequest(`${what}: strconv.ParseInt: parsing ${JSON.stringify(part)}: invalid syntax`)
  }
  return BigInt(seconds) * 1_000_000_000n + BigInt(fraction.slice(0, 9).padEnd(9, '0'))
}
