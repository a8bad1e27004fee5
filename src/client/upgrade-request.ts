// Serializes HTTP upgrade requests, such as that of `docker attach`, so that a proxy can pass them on as bytes. Some
// clients include a body, such as the options of an attach. Node.js 26 parses that body. Node.js 24 and older leave it
// in `head` and on the socket.
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import type { Duplex } from 'node:stream'
import { readAll } from './connection.js'

/** Size limit for the body of an upgrade request, which only holds a few options. */
const maxBodyBytes = 1024 * 1024

/**
 * Reads the whole body of an upgrade request. `rest` has the bytes that followed it.
 * @throws {Error} if the client disconnects before the body ends, or announces a body that is too large.
 */
export async function bodyOfUpgrade(
  request: IncomingMessage,
  socket: Duplex,
  head: Buffer,
): Promise<{ readonly body: Buffer; readonly rest: Buffer }> {
  const parsed = await readAll(request)
  let rest = head
  const missing = parsed.length > 0 ? 0 : Number(request.headers['content-length'] ?? 0)
  if (missing > maxBodyBytes) throw new Error(`the body of an upgrade request exceeds ${maxBodyBytes} bytes`)
  while (rest.length < missing) {
    if (!socket.readable) throw new Error('the client hung up within its request')
    const chunk = socket.read() as Buffer | null
    if (chunk === null) await once(socket, 'readable')
    else rest = Buffer.concat([rest, chunk])
  }
  return { body: Buffer.concat([parsed, rest.subarray(0, missing)]), rest: rest.subarray(missing) }
}

/** The headers with which a client asks for a protocol upgrade. */
const upgradeHeaders = ['upgrade', 'connection', 'http2-settings']

/** Serializes the request without its upgrade headers, so that the same server can handle it as a plain request. */
export async function ordinaryRequest(request: IncomingMessage, head: Buffer): Promise<Buffer> {
  const parsed = await readAll(request)
  return Buffer.concat([serializeRequest(request, request.url ?? '/', parsed, upgradeHeaders), head])
}

/** A complete HTTP response that refuses an upgrade. @param status such as `403 Forbidden` */
export function refusedUpgrade(status: string, message: string): string {
  const body = `${JSON.stringify({ message })}\n`
  return (
    `HTTP/1.1 ${status}\r\nContent-Type: application/json\r\nConnection: close\r\n` +
    `Content-Length: ${Buffer.byteLength(body)}\r\n\r\n${body}`
  )
}

/** Serializes a request with its body, but `without` the headers that have these lower-case names. */
export function serializeRequest(
  request: IncomingMessage,
  path: string,
  body: Buffer,
  without: readonly string[] = [],
): Buffer {
  const lines = [`${request.method ?? 'POST'} ${path} HTTP/${request.httpVersion}`]
  for (let index = 0; index + 1 < request.rawHeaders.length; index += 2) {
    const name = request.rawHeaders[index] ?? ''
    if (without.includes(name.toLowerCase())) continue
    // Node.js has already decoded the chunked body, so send its length instead of `Transfer-Encoding`.
    if (body.length > 0 && name.toLowerCase() === 'transfer-encoding')
      lines.push(`Content-Length: ${body.length}`)
    else lines.push(`${name}: ${request.rawHeaders[index + 1] ?? ''}`)
  }
  return Buffer.concat([Buffer.from(`${lines.join('\r\n')}\r\n\r\n`, 'latin1'), body])
}
