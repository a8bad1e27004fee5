import type { Socket } from 'node:net'
import type { Server as TlsServer } from 'node:tls'
import type { ConnectionCounter } from '../node/cluster-port/connection-limits.js'
import { refusedUpgrade } from '../client/upgrade-request.js'

/**
 * The steps before a client reaches the API's HTTP server: the TLS handshake, or a refusal. The API's listeners and the
 * port for users share them.
 */

/** Applies only until a client is admitted. After that, the HTTP server's own timeouts apply. */
export const handshakeTimeoutMs = 20_000

/** The reply to a client that sends plain HTTP to a TLS port. Behaviour: Go net/http, as dockerd serves it. */
const plainHttpResponse = 'HTTP/1.0 400 Bad Request\r\n\r\nClient sent an HTTP request to an HTTPS server.\n'

/** Returns a connection handler that passes the socket to `server` for the TLS handshake. */
export function createTlsAcceptor(
  server: TlsServer,
  unauthenticated: ConnectionCounter,
): (socket: Socket) => void {
  return (socket) => {
    unauthenticated.arrived(socket)
    socket.setTimeout(handshakeTimeoutMs, () => socket.destroy())
    socket.once('readable', () => {
      const start: unknown = socket.read()
      if (!(start instanceof Buffer)) socket.destroy()
      // Drain the rest of the request, because closing with unread data would cut off the response.
      else if (isPlainHttp(start)) socket.resume().end(plainHttpResponse)
      else {
        socket.setTimeout(0)
        socket.unshift(start)
        server.emit('connection', socket)
      }
    })
  }
}

/** Responds to a client's first request with an error, without parsing it. @param status such as `403 Forbidden` */
export function refuse(socket: Socket, status: string, message: string): void {
  socket.setTimeout(handshakeTimeoutMs, () => socket.destroy())
  // Wait for the request, because Docker's client drops a response that comes before it.
  socket.once('data', () => socket.end(refusedUpgrade(status, message))).on('error', () => socket.destroy())
  socket.once('end', () => socket.end())
}

/** An HTTP request starts with a method name. A TLS record starts with a type byte, which is never a letter. */
function isPlainHttp(start: Buffer): boolean {
  return /^[A-Z]/.test(start.toString('latin1', 0, 1))
}
