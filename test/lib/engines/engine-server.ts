import type { HostEngine } from '../../../src/worker/engine/index.js'
import { SocketServer } from './socket-server.js'

/** Serves an engine's API on a unix socket, as skepd does, but with none of Skep's own routes. */
export async function serveEngine(engine: HostEngine): Promise<SocketServer> {
  const split = (url: string) => {
    const match = /^\/v([\d.]+)(\/.*)$/.exec(url)
    return match === null ? { version: '', path: url } : { version: match[1] ?? '', path: match[2] ?? '' }
  }
  const front = new SocketServer()
  front.server.on('request', (request, response) => {
    const { version, path } = split(request.url ?? '/')
    engine.passThrough(request, response, path, version)
  })
  front.server.on('upgrade', (request, socket, head) => {
    const { version, path } = split(request.url ?? '/')
    engine.upgrade(request, socket, head, path, version)
  })
  await front.listen()
  return front
}
