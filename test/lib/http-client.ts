import { request as httpRequest, type IncomingHttpHeaders, type OutgoingHttpHeaders } from 'node:http'
import { waitTimeoutMs } from './eventually.js'

/** Where a daemon listens. */
export type Endpoint = { readonly socketPath: string } | { readonly host: string; readonly port: number }

export interface Reply {
  readonly status: number
  readonly headers: IncomingHttpHeaders
  readonly body: Buffer
  /** The body as text. */
  readonly text: string
  /** The body parsed as JSON. Throws when it is not JSON. */
  json(): unknown
}

export interface RequestOptions {
  readonly headers?: OutgoingHttpHeaders
  /** A string or Buffer goes out as it is (no Content-Type added); anything else as JSON. */
  readonly body?: unknown
  readonly timeoutMs?: number
}

/** One HTTP call on a connection of its own. Rejects on a broken connection or after `timeoutMs` (`waitTimeoutMs`). */
export function request(
  endpoint: Endpoint,
  method: string,
  path: string,
  options: RequestOptions = {},
): Promise<Reply> {
  const { body, timeoutMs = waitTimeoutMs } = options
  const raw = body === undefined || typeof body === 'string' || Buffer.isBuffer(body)
  const payload = raw ? body : JSON.stringify(body)
  const headers: OutgoingHttpHeaders = { ...options.headers }
  if (!raw) headers['Content-Type'] ??= 'application/json'
  // dockerd answers an image import at the end of the archive, before the end of the body. If it then closed the
  // connection, the rest of the body would fail, and the answer would be lost.
  headers['Connection'] ??= 'keep-alive'
  // An explicit length: dockerd tells a body of length 0 from a chunked one.
  if (payload !== undefined) headers['Content-Length'] ??= Buffer.byteLength(payload)
  return new Promise((resolve, reject) => {
    const call = httpRequest(
      { ...endpoint, method, path, headers, agent: false, signal: AbortSignal.timeout(timeoutMs) },
      (response) => {
        // A server that refuses a request may close before it has read the body.
        call.off('error', reject).on('error', () => undefined)
        const chunks: Buffer[] = []
        response.on('data', (chunk: Buffer) => chunks.push(chunk))
        response.on('error', reject)
        response.on('end', () => {
          const whole = Buffer.concat(chunks)
          resolve({
            status: response.statusCode ?? 0,
            headers: response.headers,
            body: whole,
            text: whole.toString('utf8'),
            json: () => JSON.parse(whole.toString('utf8')) as unknown,
          })
        })
      },
    )
    call.on('error', reject)
    call.end(payload)
  })
}
