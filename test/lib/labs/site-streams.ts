import assert from 'node:assert/strict'
import { once } from 'node:events'
import type { Duplex } from 'node:stream'

const requests = {
  websocket:
    'GET /echo HTTP/1.1\r\nConnection: Upgrade\r\nUpgrade: websocket\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==',
  events: 'GET /events HTTP/1.1',
}

export type StreamKind = keyof typeof requests

/** Opens a stream of site.go on a connection, as a browser's tab does. It lasts until either end closes it. */
export async function openStream(socket: Duplex, host: string, kind: StreamKind): Promise<Duplex> {
  socket.write(`${requests[kind]}\r\nHost: ${host}\r\n\r\n`)
  assert.match(String(await once(socket, 'data')), /^HTTP\/1.1 (101|200) /)
  // A reset is one of the ways in which a stream ends.
  return socket.on('error', () => undefined)
}
