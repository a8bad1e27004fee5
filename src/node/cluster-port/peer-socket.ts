import type { RawData, WebSocket } from 'ws'
import { Inbox } from '../../wire/connection.js'
import { closeReason, wholeBuffer } from '../../wire/index.js'
import type { PeerConnection } from '../../raft/transport/index.js'

/** Wraps an open WebSocket as a connection between Raft members. A socket error closes the connection. */
export function peerConnection(socket: WebSocket): PeerConnection {
  const inbox = new Inbox<Uint8Array>()
  let errorMessage = ''
  socket.on('message', (data: RawData) => inbox.arrived(wholeBuffer(data)))
  socket.on('error', (error) => (errorMessage = error.message))
  socket.on('close', (code: number, reason: Buffer) => inbox.ended(code, reason.toString() || errorMessage))
  return {
    // Send errors are not reported here: they close the connection, which calls `onClose`.
    send: (data, onSent) => {
      if (socket.readyState === socket.OPEN) socket.send(data, () => onSent())
      else onSent()
    },
    close: (code, reason) => {
      if (socket.readyState === socket.OPEN) socket.close(code, closeReason(reason))
      else socket.terminate()
    },
    onMessage: (listener) => inbox.onMessage(listener),
    onClose: (listener) => inbox.onClose(listener),
  }
}
