import { withoutRpcPrefix } from '../model/errors.js'
import { DaemonError, DockerClient, refusal } from '../worker/engine/client.js'
import { DaemonConnection } from '../worker/engine/docker/connection.js'
import type { EngineResponse } from '../worker/engine/interface.js'
import { findEndpoint } from './endpoint.js'

export { filtersQuery } from '../model/filters.js'
export { DaemonError, tolerating } from '../worker/engine/client.js'

/** The client of skepd. It resolves the daemon's address the same way the docker CLI does. */
export class DaemonClient extends DockerClient {
  readonly #url: string

  /**
   * @param url `unix:///path`, `tcp://address:port` or `ssh://user@host`. If undefined, `findEndpoint` chooses one.
   * @throws {Error} for an invalid URL, an unknown context, or unreadable TLS files.
   */
  constructor(url: string | undefined, environment: NodeJS.ProcessEnv = process.env) {
    const endpoint = findEndpoint(url, environment)
    const unreachable = (cause: NodeJS.ErrnoException) => {
      const reason = cause.code === 'ECONNRESET' ? 'the connection ended without a response' : cause.message
      return new Error(`Cannot connect to the daemon at ${endpoint.url}: ${reason}`, { cause })
    }
    super(new DaemonConnection(endpoint, unreachable))
    this.#url = endpoint.url
  }

  protected override errorOf(response: EngineResponse): Error {
    const { status, message } = refusal(response)
    if (status !== 404 || message !== 'page not found')
      return new DaemonError(status, withoutRpcPrefix(message))
    return new Error(`the daemon at ${this.#url} is not skepd: name yours with --host or DOCKER_HOST`)
  }
}
