import type { TSchema } from 'typebox'
import { SwarmError, type ErrorCode, type ErrorDetails } from '../model/errors.js'
import { tryParseJson } from '../model/text/json.js'
import type { Shape } from '../model/validation/shape.js'
import type { Spec } from '../model/spec/schema.js'
import { readWhole } from './connection.js'
import {
  parseResponse,
  readResponse,
  type ApiTransport,
  type EngineRequest,
  type EngineResponse,
  type EngineStream,
} from './transport.js'

/** The error code for each HTTP status. */
const codes: Readonly<Record<number, ErrorCode>> = {
  400: 'InvalidArgument',
  401: 'Unauthenticated',
  403: 'PermissionDenied',
  404: 'NotFound',
  409: 'AlreadyExists',
  501: 'Unimplemented',
  503: 'Unavailable',
}

/** An error response of a daemon, with the daemon's message. By default, its code follows from the HTTP status. */
export class DaemonError extends SwarmError {
  readonly status: number

  constructor(status: number, message: string, details: ErrorDetails = {}, code = codes[status]) {
    super(code ?? 'Unknown', message, { details })
    this.status = status
  }
}

export interface SendOptions extends Pick<EngineRequest, 'headers' | 'upload' | 'apiVersion'> {
  /** The request's body. */
  readonly json?: unknown
  readonly signal?: AbortSignal | undefined
}

type Method = EngineRequest['method']

/**
 * The client of Docker's API, for engines and for skepd. Each method throws a `DaemonError` if the daemon refuses the
 * request, and the error of the transport if the daemon cannot be reached.
 */
export class DockerClient {
  readonly #transport: ApiTransport

  constructor(transport: ApiTransport) {
    this.#transport = transport
  }

  /** Sends a request, and returns the response with its body still unread. */
  async open(method: Method, path: string, options: SendOptions = {}): Promise<EngineStream> {
    const response = await this.#transport.stream(buildRequest(method, path, options), options.signal)
    if (isSuccess(response)) return response
    throw this.toError(await readWhole(response, options.signal))
  }

  /** Sends a request, and returns the response's body. */
  async send(method: Method, path: string, options: SendOptions = {}): Promise<Buffer> {
    const response = await this.#transport.call(buildRequest(method, path, options), options.signal)
    if (isSuccess(response)) return response.body
    throw this.toError(response)
  }

  /** Sends a request, and returns the response's JSON unchecked, or undefined if the body is empty. */
  async json(method: Method, path: string, options?: SendOptions): Promise<unknown> {
    const body = await this.send(method, path, options)
    return body.length === 0 ? undefined : parseResponse(`${method} ${path}`, body)
  }

  /** Sends a request, and returns the response's JSON. @throws {SwarmError} Unknown if it does not match `shape`. */
  async read<S extends TSchema>(
    shape: Shape<S>,
    method: Method,
    path: string,
    options?: SendOptions,
  ): Promise<Spec<S>> {
    return readResponse(shape, `${method} ${path}`, await this.send(method, path, options))
  }

  protected toError(response: EngineResponse): Error {
    return toDaemonError(response)
  }
}

function buildRequest(method: Method, path: string, options: SendOptions): EngineRequest {
  const { json, headers, upload, apiVersion } = options
  return { method, path, body: json, headers, upload, ...(apiVersion !== undefined && { apiVersion }) }
}

/** Docker responds with 304 if a container already has the requested state. */
const isSuccess = ({ status }: { readonly status: number }) => status < 300 || status === 304

/** Converts a daemon's error response to an error. */
export function toDaemonError({ status, body }: EngineResponse): DaemonError {
  const { message } = (tryParseJson(body) ?? {}) as { readonly message?: unknown }
  if (typeof message === 'string') return new DaemonError(status, message)
  // Proxies and some engines send errors as plain text. The whole body is then the message.
  return new DaemonError(status, body.toString().trim() || `the daemon responded with status ${status}`)
}

/** Returns the body of a successful response. @throws {DaemonError} */
export function getBody(response: EngineResponse): Buffer {
  if (isSuccess(response)) return response.body
  throw toDaemonError(response)
}

/** Resolves with undefined if the daemon refuses the request with one of these statuses. */
export async function tolerating<T>(
  statuses: readonly number[],
  request: Promise<T>,
): Promise<T | undefined> {
  try {
    return await request
  } catch (error) {
    if (error instanceof DaemonError && statuses.includes(error.status)) return undefined
    throw error
  }
}
