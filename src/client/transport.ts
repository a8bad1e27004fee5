import type { Duplex } from 'node:stream'
import type { TSchema } from 'typebox'
import { SwarmError } from '../model/errors.js'
import { tryParseJson } from '../model/text/json.js'
import type { Shape } from '../model/validation/shape.js'
import type { Spec } from '../model/spec/schema.js'

/**
 * Carries requests to a daemon. A `HostEngine`, the transport to this host's container engine, adds the API version
 * itself, so its callers pass paths such as `/info`.
 */
export interface ApiTransport {
  /**
   * Makes a call, and buffers the whole response.
   * @throws {SwarmError} Unavailable if an engine cannot be reached; or the reason of `signal`.
   */
  call(request: EngineRequest, signal?: AbortSignal): Promise<EngineResponse>
  /**
   * Sends a request with a streamed response, such as logs or events. Resolves when the headers arrive. `signal` ends
   * the stream. Throws as `call` does.
   */
  stream(request: EngineRequest, signal?: AbortSignal): Promise<EngineStream>
}

export interface EngineRequest {
  readonly method: 'GET' | 'HEAD' | 'POST' | 'PUT' | 'DELETE'
  readonly path: string
  /** The API version of the client on whose behalf Skep calls. Default: the version that Skep itself uses. */
  readonly apiVersion?: string
  readonly headers?: Readonly<Record<string, string>> | undefined
  /** Sent as JSON. */
  readonly body?: unknown
  /** Streamed in place of `body`. If it throws, the request fails with that error. */
  readonly upload?: AsyncIterable<Buffer> | undefined
}

/** A response whose body has not been read yet. */
export interface EngineStream extends Omit<EngineResponse, 'body'> {
  readonly body: AsyncIterable<Buffer>
  /** The connection, if the daemon has accepted the request's header `Upgrade`. The caller must close it. */
  readonly hijacked?: Duplex
}

export interface EngineResponse {
  readonly status: number
  readonly headers: Readonly<Record<string, string | string[] | undefined>>
  readonly body: Buffer
}

/** Parses a JSON response without validating it. @throws {SwarmError} Unknown if it is not JSON. */
export function parseResponse(call: string, json: Buffer | string): unknown {
  const response = tryParseJson(json)
  if (response === undefined) throw unexpectedResponse(call, ': it is not JSON')
  return response
}

export function unexpectedResponse(call: string, why: string): SwarmError {
  return new SwarmError('Unknown', `the container engine gave an unexpected response to ${call}${why}`)
}

/**
 * Parses an engine's JSON response, and validates its shape.
 * @param call names the request in the error, such as `GET /info`.
 * @throws {SwarmError} Unknown if the response is malformed.
 */
export function readResponse<S extends TSchema>(
  shape: Shape<S>,
  call: string,
  json: Buffer | string,
): Spec<S> {
  const response = parseResponse(call, json)
  if (shape.validate(response)) return response as Spec<S>
  throw unexpectedResponse(call, shape.errors(response))
}
