/** The gRPC error codes, as swarmkit uses them. Only `src/routes` maps them to HTTP statuses. */
export const errorCodes = [
  'InvalidArgument',
  'FailedPrecondition',
  'OutOfRange',
  'Unauthenticated',
  'PermissionDenied',
  'NotFound',
  'AlreadyExists',
  'Unimplemented',
  'Unavailable',
  'DeadlineExceeded',
  'Aborted',
  'Internal',
  'Unknown',
] as const
export type ErrorCode = (typeof errorCodes)[number]

/** An expected failure. `message` is the whole text that a user sees. */
export class SwarmError extends Error {
  override readonly name = 'SwarmError'
  readonly code: ErrorCode

  constructor(code: ErrorCode, message: string, options?: ErrorOptions) {
    super(message, options)
    this.code = code
  }
}

/**
 * Creates the error of a cluster operation. Like dockerd, it adds gRPC's prefix, which clients match on: `rpc error:
 * code = NotFound desc = service web not found`.
 */
export function clusterError(code: ErrorCode, description: string, options?: ErrorOptions): SwarmError {
  return new SwarmError(code, `rpc error: code = ${code} desc = ${description}`, options)
}

/** Removes the prefixes of `clusterError`, which only Docker's clients need. */
export function withoutRpcPrefix(message: string): string {
  return message.replace(/rpc error: code = \w+ desc = /g, '')
}

/** Creates the error for a bad request. */
export function badRequest(message: string, cause?: unknown): SwarmError {
  return new SwarmError('InvalidArgument', message, cause === undefined ? undefined : { cause })
}

/** Creates the error for a bad spec. It has the prefix of `clusterError`, because in Docker, swarmkit finds it. */
export function badSpec(description: string): SwarmError {
  return clusterError('InvalidArgument', description)
}

/** Creates the error for a request that the current state does not allow. */
export function wrongState(message: string, cause?: unknown): SwarmError {
  return new SwarmError('FailedPrecondition', message, cause === undefined ? undefined : { cause })
}

/** Returns the message of any thrown value. */
export function errorText(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

/** Whether the error is transient: the peer may be busy or starting, or another peer may respond. */
export function isTransient(error: unknown): error is SwarmError {
  return error instanceof SwarmError && (error.code === 'Unavailable' || error.code === 'DeadlineExceeded')
}

/** Whether `error` is a `SwarmError` with this code. */
export function hasCode(error: unknown, code: ErrorCode): error is SwarmError {
  return error instanceof SwarmError && error.code === code
}
