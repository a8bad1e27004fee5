import { Duplex } from 'node:stream'
import type { WebSocket } from 'ws'
import { wholeBuffer } from './web-socket-connection.js'

/** The only WebSocket text message in a tunnel. It is a half-close: the sender is done writing, but still reads. */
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
    // After a clean shutdown of both directions, the stream closes by itself once its buffered data has been read.
    if (hasAll && stream.writableFinished) return
    stream.destroy(new Error('the connection between the nodes was interrupted'))
  })
  webSockets.set(stream, socket)
  return stream
}

/**
 * Returns the raw socket underneath a `tunnelStream`, to be used instead of that stream. Skipping WebSocket framing
 * saves about a third of the CPU time in bulk transfers. Both ends must switch, each while no data is in flight to it.
 * On the raw socket, a broken connection can look like a normal end of stream.
 */
export function withoutFrames(tunnel: Duplex): Duplex {
  // `ws` has no public API to detach its socket, so read the private field. `ws` keeps handling the socket's `error`
  // and `close` events, and can still terminate it.
  const connection: unknown = Reflect.get(webSockets.get(tunnel) ?? {}, '_socket')
  if (!(connection instanceof Duplex)) throw new TypeError('the stream is not a tunnel')
  connection.allowHalfOpen = true
  return connection.pause().removeAllListeners('data').removeAllListeners('end')
}
