import { errorText, SwarmError, type ErrorCode } from '../../../../model/errors.js'

/** A request as the simulated engine's routes see it. */
export interface SimRequest {
  readonly method: string
  readonly query: URLSearchParams
  /** The ID or name in the path. Empty if the route has none. */
  readonly ref: string
  /** The parsed JSON body; undefined without one. */
  readonly body: unknown
  readonly signal: AbortSignal
}

/** The response of a route: empty, JSON, text, or a stream whose headers are sent before its first chunk. */
export interface SimResponse {
  readonly status: number
  readonly contentType?: string
  readonly body?: Buffer
  readonly stream?: AsyncIterable<Buffer>
}

export const noContent: SimResponse = { status: 204 }
export const notModified: SimResponse = { status: 304 }

export function json(value: unknown, status = 200): SimResponse {
  return { status, contentType: 'application/json', body: Buffer.from(`${JSON.stringify(value)}\n`) }
}

export function text(value: string): SimResponse {
  return { status: 200, contentType: 'text/plain; charset=utf-8', body: Buffer.from(value) }
}

const statuses: Readonly<Partial<Record<ErrorCode, number>>> = {
  InvalidArgument: 400,
  FailedPrecondition: 400,
  NotFound: 404,
  AlreadyExists: 409,
  PermissionDenied: 403,
  Unimplemented: 501,
  Unavailable: 503,
}

/** Converts an error to an engine's error response, `{"message": …}`. */
export function failure(error: unknown): SimResponse {
  const status = error instanceof SwarmError ? (statuses[error.code] ?? 500) : 500
  return json({ message: errorText(error) }, status)
}

/** Parses a boolean query parameter as leniently as Docker does. */
export function flag(query: URLSearchParams, name: string): boolean {
  return !['', '0', 'no', 'false', 'none'].includes((query.get(name) ?? '').trim().toLowerCase())
}

export function jsonLine(value: unknown): Buffer {
  return Buffer.from(`${JSON.stringify(value)}\n`)
}

export function record(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null ? (value as Record<string, unknown>) : {}
}

/** Returns only the string-valued fields of a JSON object. */
export function stringRecord(value: unknown): Record<string, string> {
  return Object.fromEntries(
    Object.entries(record(value)).filter((entry): entry is [string, string] => typeof entry[1] === 'string'),
  )
}
