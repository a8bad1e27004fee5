import { request as httpRequest, type IncomingMessage } from 'node:http'
import { request as httpsRequest } from 'node:https'
import type { Readable } from 'node:stream'
import { findEndpoint, type DaemonEndpoint } from './endpoint.js'

/** The body of a request: JSON, or a stream with its media type. */
export type Body = { readonly json: unknown } | { readonly stream: Readable; readonly mediaType: string }

/** An error response from the daemon, including its HTTP status code. */
export class DaemonError extends Error {
  override readonly name = 'DaemonError'
  readonly status: number

  constructor(status: number, message: string) {
    super(message)
    this.status = status
  }
}

/** An HTTP client for a daemon's API. It resolves the daemon's address the same way the docker CLI does. */
export class DaemonClient {
  readonly #endpoint: DaemonEndpoint

  /**
   * @param url `unix:///path`, `tcp://address:port` or `ssh://user@host`. If undefined, `findEndpoint` chooses one.
   * @throws {Error} for an invalid URL, an unknown context, or unreadable TLS files.
   */
  constructor(url: string | undefined, environment: NodeJS.ProcessEnv = process.env) {
    this.#endpoint = findEndpoint(url, environment)
  }

  /**
   * Sends a request, and returns the response with its body still unread.
   * @throws {DaemonError} with the daemon's message if the status is not 2xx.
   */
  async open(
    method: string,
    path: string,
    body?: Body,
    headers: Readonly<Record<string, string>> = {},
    signal?: AbortSignal,
  ): Promise<IncomingMessage> {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const json = body !== undefined && 'json' in body ? Buffer.from(JSON.stringify(body.json)) : undefined
      const mediaType = body === undefined || 'json' in body ? 'application/json' : body.mediaType
      const { url, options, tls } = this.#endpoint
      const send = tls === undefined ? httpRequest : httpsRequest
      const outgoing = send(
        {
          ...options,
          ...tls,
          method,
          path,
          signal,
          // Disable connection pooling, unless `createConnection` is set: Node.js ignores that option if `agent` is
          // set.
          ...(options.createConnection === undefined && { agent: false }),
          headers: {
            ...headers,
            ...(body !== undefined && { 'Content-Type': mediaType }),
            ...(json !== undefined && { 'Content-Length': json.length }),
          },
        },
        resolve,
      )
      outgoing.once('error', (error) => {
        reject(new Error(`Cannot connect to the daemon at ${url}: ${error.message}`, { cause: error }))
      })
      if (body === undefined || 'json' in body) outgoing.end(json)
      else body.stream.once('error', (error) => outgoing.destroy(error)).pipe(outgoing)
    })
    const status = response.statusCode ?? 0
    if (status >= 200 && status < 300) return response
    const message = messageOf((await readAll(response)).toString())
    if (status === 404 && message === 'page not found') {
      throw new Error(
        `the daemon at ${this.#endpoint.url} is not skepd: name yours with --host or DOCKER_HOST`,
      )
    }
    throw new DaemonError(status, message)
  }

  /**
   * Sends a request, and returns the parsed JSON response, or undefined if the body is empty.
   * @throws {DaemonError} if the status is not 2xx.
   */
  async json(
    method: string,
    path: string,
    body?: Body,
    headers?: Readonly<Record<string, string>>,
    signal?: AbortSignal,
  ): Promise<unknown> {
    const text = (await readAll(await this.open(method, path, body, headers, signal))).toString()
    return text === '' ? undefined : JSON.parse(text)
  }
}

/** Reads the whole body of a response. */
export async function readAll(response: IncomingMessage): Promise<Buffer> {
  const pieces: Buffer[] = []
  for await (const piece of response as AsyncIterable<Buffer>) pieces.push(piece)
  return Buffer.concat(pieces)
}

function messageOf(text: string): string {
  try {
    const { message } = JSON.parse(text) as { readonly message?: unknown }
    if (typeof message === 'string') return message
  } catch {
    // The body is not JSON, for example because it comes from a proxy.
  }
  return text.trim()
}
