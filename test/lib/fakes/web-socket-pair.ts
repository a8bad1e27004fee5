import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { WebSocket, WebSocketServer } from 'ws'

/** Both ends of an open WebSocket. */
export async function webSocketPair(context: {
  after(cleanUp: () => void): void
}): Promise<{ near: WebSocket; far: WebSocket }> {
  const server = new WebSocketServer({ host: '127.0.0.1', port: 0, perMessageDeflate: false })
  await once(server, 'listening')
  const accepted = once(server, 'connection') as Promise<[WebSocket]>
  const near = new WebSocket(`ws://127.0.0.1:${(server.address() as AddressInfo).port}`)
  await once(near, 'open')
  const [far] = await accepted
  context.after(() => {
    near.terminate()
    server.close()
  })
  return { near, far }
}
