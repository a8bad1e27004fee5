import { badRequest } from '../../model/errors.js'
import { parseGoBoolean } from '../decode/decode.js'

/** Query parameters. If one is repeated, the first value wins, as in Go's `FormValue`. */
export type Query = Readonly<Record<string, string | undefined>>

/** Parses a query string. Malformed percent escapes are left unchanged. */
export function parseQuery(text: string): Query {
  const query: Record<string, string | undefined> = Object.create(null) as Record<string, string>
  for (const [name, value] of new URLSearchParams(text)) query[name] ??= value
  return query
}

const lenientlyFalse: ReadonlySet<string> = new Set(['', '0', 'no', 'false', 'none'])

/** Parses a boolean parameter such as `force` or `follow`. Anything except the values in `lenientlyFalse` is true. */
export function parseLenientBoolean<Q extends Readonly<Record<string, string | boolean | undefined>>>(
  query: Q,
  name: keyof Q,
): boolean {
  const value = String(query[name] ?? '')
  return !lenientlyFalse.has(value.trim().toLowerCase())
}

/**
 * Parses a boolean parameter such as `status` or `verbose`, and rejects values that Go's strconv.ParseBool rejects.
 * @throws {SwarmError} InvalidArgument `invalid value for status: zz: strconv.ParseBool: …`.
 */
export function parseStrictBoolean<Q extends Query>(query: Q, name: keyof Q & string): boolean {
  const value = query[name] || 'false'
  const parsed = parseGoBoolean(value)
  if (parsed !== undefined) return parsed
  throw badRequest(
    `invalid value for ${name}: ${value}: strconv.ParseBool: parsing ${JSON.stringify(value)}: invalid syntax`,
  )
}

/**
 * Like `parseStrictBoolean`, with the shorter error message that Docker uses for the `rotate…` parameters.
 * @throws {SwarmError} InvalidArgument.
 */
export function parseRotateFlag<Q extends Query>(query: Q, name: keyof Q & string): boolean {
  const value = query[name] || 'false'
  const parsed = parseGoBoolean(value)
  if (parsed === undefined) throw badRequest(`invalid value for ${name}: ${value}`)
  return parsed
}

/**
 * Parses the `version` parameter: the object version that an update is based on.
 * @throws {SwarmError} InvalidArgument `invalid service version 'x': strconv.ParseUint: …`.
 */
export function parseObjectVersion({ version = '' }: Query, kind: string): number {
  const isNumber = /^\d+$/.test(version)
  // This rounds above 2^53, which no version reaches.
  if (isNumber && BigInt(version) < 2n ** 64n) return Number(version)
  if (kind === 'secret' || kind === 'config') throw badRequest(`invalid ${kind} version`)
  const reason = `parsing ${JSON.stringify(version)}: ${isNumber ? 'value out of range' : 'invalid syntax'}`
  throw badRequest(`invalid ${kind} version '${version}': strconv.ParseUint: ${reason}`)
}

/**
 * Parses a query parameter that holds a Unix time, such as `1700000000` or `1700000000.123456789`.
 * Behaviour: moby api/types/time, ParseTimestamps.
 * @returns nanoseconds, or undefined if the parameter is absent.
 * @throws {SwarmError} InvalidArgument, with a message that begins with `what`.
 */
export function parseTimestampNs(query: Query, name: string, what: string): bigint | undefined {
  const text = query[name] ?? ''
  if (text === '') return undefined
  const [seconds = '', fraction = ''] = text.split(/\.(.*)/s)
  for (const part of [seconds, ...(text.includes('.') ? [fraction] : [])]) {
    if (/^[+-]?\d{1,18}$/.test(part)) continue
    throw badRequest(`${what}: strconv.ParseInt: parsing ${JSON.stringify(part)}: invalid syntax`)
  }
  return BigInt(seconds) * 1_000_000_000n + BigInt(fraction.slice(0, 9).padEnd(9, '0'))
}
