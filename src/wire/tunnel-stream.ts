import { Duplex } from 'node:stream'
import type { WebSocket } from 'ws'
import { wholeBuffer } from './web-socket-connection.js'

/** The only text message. It half-closes the tunnel: the sender has no more data, but still reads. */
const endText = 'end'
const closeNormal = 1000

const webSockets = new WeakMap<Duplex, WebSocket>()

/**
 * Wraps an open WebSocket as a byte stream with backpressure. Each direction ends separately, as with a socket, because
 * a container can write after its input has ended. A broken connection causes a stream error.
 */
export function tunnelStream(socket: WebSocket): Duplex {
  const stream = new Duplex({
    allowHalfOpen: true,
    read: () => socket.resume(),
    write: (chunk: Buffer, _encoding, done) =>
      chunk.length === 0 ? done() : socket.send(chunk, { binary: true }, done),
    final: (done) => socket.send(endText, done),
    destroy: (error, done) => {
      if (error === null) socket.close(closeNormal)
      else socket.terminate()
      done(error)
    },
  })
  let hasAll = false
  socket.on('message', (data, isBinary) => {
    if (!isBinary) {
      hasAll = true
      stream.push(null)
    } else if (!stream.push(wholeBuffer(data))) {
      socket.pause()
    }
  })
  socket.on('error', (error) => stream.destroy(error))
  socket.once('close', () => {
    // If both directions have ended, the stream closes by itself once its data is read.
    if (hasAll && stream.writableFinished) return
    stream.destroy(new Error('the connection between the nodes was interrupted'))
  })
  webSockets.set(stream, socket)
  return stream
}

/**
 * Returns the raw socket under a `tunnelStream`, to use in place of that stream. Without WebSocket framing, bulk data
 * needs about a third less CPU. Each end may call this only while no data is on its way to that end. Afterwards, a
 * broken connection can look like a normal end of stream.
 */
export function withoutFrames(tunnel: Duplex): Duplex {
  // `ws` has no public API to detach its socket. It still handles `error` and `close`, and can terminate the socket.
  const connection: unknown = Reflect.get(webSockets.get(tunnel) ?? {}, '_socket')
  if (!(connection instanceof Duplex)) throw new TypeError('the stream is not a tunnel')
  connection.allowHalfOpen = true
  return connection.pause().removeAllListeners('data').removeAllListeners('end')
}
