import { Duplex } from 'node:stream'
import type { WebSocket } from 'ws'
import { wholeBuffer } from './web-socket-connection.js'

/** The one text message: this side has nothing more to send, but still listens. */
const endText = 'end'
const closeNormal = 1000

const webSockets = new WeakMap<Duplex, WebSocket>()

/**
 * An open WebSocket as a stream of bytes. Each direction ends by itself, as with a socket, because a container can
 * write after its input has ended. A slow reader slows the writer at the other end. A broken connection is an error of
 * the stream.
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
    // What is over ends by itself, once all of it is read.
    if (hasAll && stream.writableFinished) return
    stream.destroy(new Error('the connection between the nodes was interrupted'))
  })
  webSockets.set(stream, socket)
  return stream
}

/**
 * Returns the connection under a `tunnelStream`, which replaces that stream. Bulk data needs about a third less CPU
 * without WebSocket frames. Both ends must switch at a moment when nothing is on its way to them. Afterwards, a broken
 * connection can look like the end of the data.
 */
export function withoutFrames(tunnel: Duplex): Duplex {
  // `ws` has no public way to give up its connection. It keeps handling `error` and `close`, and can still terminate it.
  const connection: unknown = Reflect.get(webSockets.get(tunnel) ?? {}, '_socket')
  if (!(connection instanceof Duplex)) throw new TypeError('the stream is not a tunnel')
  connection.allowHalfOpen = true
  return connection.pause().removeAllListeners('data').removeAllListeners('end')
}
