import type { IncomingMessage, ServerResponse } from 'node:http'
import { Socket } from 'node:net'
import type { Env } from './env.js'
import { getSocket } from './paced-socket.js'

// Detects HTTP clients that have gone away. The API keeps a connection open after its client has stopped writing (a
// half-close), because such a client may still wait for output. A full close looks the same until the server next
// writes, and with a quiet container that may never happen.

const probeEveryMs = 5000

/**
 * Calls `listener` if the client stops writing before the response has ended. For a response without end, such as
 * followed logs, this means that the client has gone. Behaviour: Go net/http.
 */
export function onHalfClose(response: ServerResponse, listener: () => void): void {
  const socket = getSocket(response.req)
  if (socket.readableEnded) listener()
  socket.once('end', listener)
  response.once('close', () => socket.off('end', listener))
}

/**
 * Closes a hijacked connection once its client is gone. The connection stays open if the client has only ended its
 * input.
 */
export function closeWhenGone(env: Env, request: IncomingMessage): void {
  const socket = getSocket(request)
  if (!(socket instanceof Socket)) return
  let cancel: () => void = () => undefined
  const probe = () => {
    // An empty write sends nothing, but fails if the other end is closed. Over TCP, keep-alive finds that out.
    if (socket.writable && socket.writableLength === 0) socket.write('')
    cancel = env.after(probeEveryMs, probe)
  }
  socket.setKeepAlive(true, probeEveryMs).once('end', probe)
  socket.once('close', () => cancel())
}
