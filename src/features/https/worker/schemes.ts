// Detects whether a task's port speaks HTTP, HTTPS or h2c, so that a failed probe can suggest the right `skep.http`.

import { once } from 'node:events'
import type { Socket } from 'node:net'
import { connect } from 'node:tls'

/** The preface of HTTP/2, and an empty SETTINGS frame. Source: RFC 9113, section 3.4. */
const http2Greeting = 'PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\x04\0\0\0\0\0'
const settingsType = 4

/** Greets a server in each scheme, and returns those in which it has responded before `signal` aborts. */
export async function detectSchemes(dial: () => Socket, signal: AbortSignal): Promise<readonly string[]> {
  /** Resolves with the event's arguments. A server refuses a scheme by closing, by an error, or by silence. */
  const first = (socket: Socket, event: string): Promise<readonly unknown[] | undefined> =>
    Promise.race([once(socket, event, { signal }), once(socket, 'close').then(() => undefined)])
      .catch(() => undefined)
      .finally(() => socket.destroy())
  const replyTo = async (greeting: string) => {
    const socket = dial().setEncoding('latin1')
    socket.write(greeting)
    const [reply] = (await first(socket, 'data')) ?? []
    return typeof reply === 'string' ? reply : ''
  }
  const [handshake, http1, http2] = await Promise.all([
    first(connect({ socket: dial(), rejectUnauthorized: false }), 'secureConnect'),
    replyTo('OPTIONS * HTTP/1.1\r\nHost: localhost\r\n\r\n'),
    replyTo(http2Greeting),
  ])
  // A TLS server responds to plain HTTP too, with an error.
  if (handshake !== undefined) return ['https']
  return [
    ...(http1.startsWith('HTTP/') ? ['http'] : []),
    ...(http2.charCodeAt(3) === settingsType ? ['h2c'] : []),
  ]
}
