import { withoutRpcPrefix, editDetails, errorCodes, parseDetails } from '../model/errors.js'
import { tryParseJson } from '../model/text/json.js'
import { foreignLineBreak } from '../model/text/printable.js'
import { DaemonError, DockerClient, toDaemonError, type SendOptions } from './client.js'
import { DaemonConnection, type DaemonEndpoint } from './connection.js'
import { findEndpoint } from './endpoint.js'
import type { EngineRequest, EngineResponse } from './transport.js'
import { inCliWords } from '../model/problems/remedies.js'

export { filtersQuery } from '../model/filters.js'
export { DaemonError, tolerating } from './client.js'

type Method = EngineRequest['method']

/** Prefixes an error's further lines, so that user input quoted there cannot pose as the command's own output. */
const errorContinuation = '\n  | '

/** The daemon has no route for the request. */
class UnknownRouteError extends Error {
  readonly code = 'Unimplemented'
}

/** No daemon has responded. It is no `SwarmError`, because callers take those for the daemon's own refusals. */
class UnreachableError extends Error {
  readonly code = 'Unavailable'
}

/** The client of skepd. A command of `skep` gets one from `connect`. */
export class DaemonClient extends DockerClient {
  readonly #endpoint: DaemonEndpoint

  /**
   * @param daemon `unix:///path`, `tcp://address:port` or `ssh://user@host`.
   * @param advice is added to the error if the daemon's socket does not exist.
   * @throws {Error} for an invalid URL.
   */
  constructor(daemon: DaemonEndpoint | string, advice?: string) {
    const endpoint = typeof daemon === 'object' ? daemon : findEndpoint({ DOCKER_HOST: daemon })
    const unreachable = (cause: NodeJS.ErrnoException) => {
      const reason = cause.code === 'ECONNRESET' ? 'the connection ended without a response' : cause.message
      const rest = cause.code === 'ENOENT' && advice !== undefined ? `. ${advice}` : ''
      return new UnreachableError(`Cannot connect to the daemon at ${endpoint.url}: ${reason}${rest}`, {
        cause,
      })
    }
    super(new DaemonConnection(endpoint, unreachable))
    this.#endpoint = endpoint
  }

  get url(): string {
    return this.#endpoint.url
  }

  /**
   * Sends a request, and returns the response's JSON without validating it. Replaces each line break in its strings with
   * `foreignLineBreak`, so that no user or container can add a line to a command's output. Undoes that replacement in
   * the request's body, so that a command can send back a spec that it has read.
   */
  override async json(method: Method, path: string, options: SendOptions = {}): Promise<unknown> {
    const json = editJson(options.json, (text) => text.replaceAll(foreignLineBreak, '\\n'))
    return withMarkedLineBreaks(await this.exactJson(method, path, { ...options, json }))
  }

  /** Like `json`, but keeps line breaks as they are. Use it for a response that goes to a file, such as a certificate. */
  exactJson(method: Method, path: string, options?: SendOptions): Promise<unknown> {
    return super.json(method, path, options)
  }

  protected override toError(response: EngineResponse): Error {
    const { status, message } = toDaemonError(response)
    if (status === 404 && message === 'page not found')
      return new UnknownRouteError(
        `the daemon at ${this.url} is not skepd, or too old for this command: name yours with --host or DOCKER_HOST, or upgrade it`,
      )
    const body = (tryParseJson(response.body) ?? {}) as {
      readonly code?: unknown
      readonly details?: unknown
    }
    const details = parseDetails(body.details)
    const shown = (text: string) => withoutRpcPrefix(text).replaceAll('\n', errorContinuation)
    const code = errorCodes.find((known) => known === body.code)
    const text = shown(inCliWords(message, details.remedies))
    return new DaemonError(status, text, editDetails(details, shown), code)
  }
}

/** Returns a JSON value as `DaemonClient.json` would. Use it before you compare a local value with a response. */
export function withMarkedLineBreaks<T>(value: T): T {
  // Matches every escape sequence, so that an escaped backslash before an `n` is not taken for a line break.
  const markLineBreaks = (json: string) =>
    json.replaceAll(/\\./g, (escape) => (escape === '\\n' ? foreignLineBreak : escape))
  return editJson(value, markLineBreaks) as T
}

function editJson(value: unknown, edit: (json: string) => string): unknown {
  return value === undefined ? undefined : JSON.parse(edit(JSON.stringify(value)))
}
