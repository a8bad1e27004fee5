import assert from 'node:assert/strict'
import { once } from 'node:events'
import { IncomingMessage } from 'node:http'
import { Socket } from 'node:net'
import { test } from 'node:test'
import { WebSocketServer, type WebSocket } from 'ws'
import { connectionPair } from '../../../../src/env/connection-pair.js'
import { limitedSocketOptions } from '../../../../src/node/cluster-port/fair-share.js'

/** A masked frame with one byte. @param first the FIN bit and the opcode. */
const frame = (first: number) => Buffer.from([first, 0x81, 0, 0, 0, 0, 0x61])

// ws 8.23.0 threw an uncaught error here, so any worker could end its manager's process.
test('data that is queued behind too many fragments only closes its connection', async () => {
  const [near, far] = connectionPair()
  const server = new WebSocketServer({
    noServer: true,
    ...limitedSocketOptions,
    allowSynchronousEvents: false,
  })
  const headers = {
    upgrade: 'websocket',
    'sec-websocket-version': '13',
    'sec-websocket-key': `${'A'.repeat(22)}==`,
  }
  const request = Object.assign(new IncomingMessage(new Socket()), { method: 'GET', headers })
  const socket = await new Promise<WebSocket>((resolve) =>
    server.handleUpgrade(request, far, Buffer.alloc(0), resolve),
  )
  const failed = once(socket, 'error')
  // The first message defers the rest, as if TLS had delivered several records at once.
  for (const first of [0x82, 0x02, 0, 0, 0, 0, 0, 0]) far.push(frame(first))
  assert.match(String(await failed), /Too many message fragments/)
  near.destroy()
  socket.terminate()
})
