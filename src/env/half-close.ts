import type { IncomingMessage, ServerResponse } from 'node:http'
import { Socket } from 'node:net'
import type { Duplex } from 'node:stream'
import type { Env } from './env.js'

// The API keeps a connection open after its client has stopped writing. A client that has closed it completely looks
// the same until the next write, which a quiet container may never cause.

const probeEveryMs = 5000

/** Ends a response without end, such as followed logs, when its client stops writing. Behaviour: Go net/http. */
export function closeOnHalfClose({ socket }: IncomingMessage, response: ServerResponse): void {
  const close = () => response.destroy()
  if (socket.readableEnded) close()
  socket.once('end', close)
  response.once('close', () => socket.off('end', close))
}

/** Closes a hijacked connection once its client is gone. A client that has only ended its input keeps it. */
export function closeWhenGone(env: Env, socket: Duplex): void {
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
