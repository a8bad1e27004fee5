import type { Static, TSchema } from 'typebox'
import type { EngineRequest } from '../client/transport.js'
import { wrongState } from '../model/errors.js'
import type { Shape } from '../model/validation/shape.js'
import { decodeBody } from '../routes/decode/body.js'
import { DaemonClient, DaemonError } from '../client/daemon-client.js'

/** A daemon with Docker's API: dockerd or skepd. Both methods throw a `DaemonError` if it refuses. */
export interface DockerApi {
  /**
   * Sends a GET request, and decodes the response as Go would, dropping unknown fields and nulls.
   * @throws {SwarmError} FailedPrecondition if the result does not match `shape`.
   */
  get<S extends TSchema>(path: string, shape: Shape<S>): Promise<Static<S>>
  /** Resolves with the response's JSON, unchecked. */
  send(method: EngineRequest['method'], path: string, json?: object, timeoutMs?: number): Promise<unknown>
}

const defaultTimeoutMs = 60_000

/**
 * Returns a client for the daemon on a Unix socket.
 * @param socketPath returns the socket's current path. It is called per request, because the migration moves dockerd's
 * socket.
 */
export function createDockerApi(socketPath: () => string): DockerApi {
  const client = () => new DaemonClient(`unix://${socketPath()}`)
  return {
    async get(path, shape) {
      const body = await client().send('GET', path, { signal: AbortSignal.timeout(defaultTimeoutMs) })
      const value = decodeBody(shape.schema, body)
      if (shape.validate(value)) return value
      throw wrongState(`GET ${path} has an unknown format${shape.errors(value)}`)
    },
    send: (method, path, json, timeoutMs = defaultTimeoutMs) =>
      client().exactJson(method, path, { json, signal: AbortSignal.timeout(timeoutMs) }),
  }
}

/** Returns a warning if the daemon refuses the request. Throws all other errors, such as a lost connection. */
export async function warnIfRefused(what: string, request: Promise<unknown>): Promise<readonly string[]> {
  try {
    await request
    return []
  } catch (error) {
    if (!(error instanceof DaemonError)) throw error
    return [`${what}: ${error.message}`]
  }
}
