import type { Reply, RequestOptions } from '../lib/clients/http-client.js'

/** One HTTP request of the script. */
export interface Call {
  readonly method: string
  readonly path: string
  /** The request body, sent as JSON. */
  readonly body?: unknown
  /** A raw request body, sent unchanged instead of `body`. */
  readonly raw?: string
  readonly headers?: Record<string, string>
}

/** Helpers with which a step can query the daemon under test. These requests are not recorded. */
export interface Context {
  /** The listen address for the daemon's cluster port. Normalisation makes it equal for both daemons. */
  readonly listenAddr: string
  request(method: string, path: string, options?: RequestOptions): Promise<Reply>
  /** Returns the body of `GET path`. Throws unless the status is 200. */
  get(path: string): Promise<unknown>
  /** `Version.Index` of the object at `path`. */
  version(path: string): Promise<number>
  /** Returns the ID that an earlier step saved under this name. */
  id(name: string): string
  save(name: string, id: string): void
  /** Polls until `test` holds for the body of `GET path`. */
  until(what: string, path: string, test: (body: unknown) => boolean): Promise<void>
}

/** One recorded call of the script. */
export interface Step {
  /** A unique name, which accepted differences refer to. */
  readonly name: string
  /** Prepares the daemon for the request, and waits until it is ready. */
  readonly before?: (context: Context) => Promise<void>
  readonly call: Call | ((context: Context) => Call | Promise<Call>)
  /** Saves the response's ID (`ID`, `Id`, or the whole body) under this name. */
  readonly save?: string
  /** Compare only these fields of the body, because the others depend on the engine. */
  readonly pick?: readonly string[]
  /** Asserts, for both daemons, that the response lists several items sorted by ID. */
  readonly byId?: true
}

export const v = '/v1.41'

/** Encodes a `filters` query parameter in the older list format. */
export function filters(value: Record<string, readonly string[]>): string {
  return `filters=${encodeURIComponent(JSON.stringify(value))}`
}

export function get(name: string, path: string | ((c: Context) => string), more: Partial<Step> = {}): Step {
  return { name, call: (c) => ({ method: 'GET', path: typeof path === 'string' ? path : path(c) }), ...more }
}

export function remove(name: string, path: string): Step {
  return { name, call: { method: 'DELETE', path } }
}

export function post(
  name: string,
  path: string | ((c: Context) => string | Promise<string>),
  body?: unknown,
  more: Partial<Step> = {},
): Step {
  return {
    name,
    call: async (c) => ({
      method: 'POST',
      path: typeof path === 'string' ? path : await path(c),
      ...(body !== undefined && {
        body: typeof body === 'function' ? (body as (c: Context) => unknown)(c) : body,
      }),
    }),
    ...more,
  }
}

/** A POST step whose body is sent byte for byte. */
export function postRaw(name: string, path: string, raw: string, contentType = 'application/json'): Step {
  return { name, call: { method: 'POST', path, raw, headers: { 'Content-Type': contentType } } }
}
