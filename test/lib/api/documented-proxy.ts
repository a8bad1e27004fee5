import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { join } from 'node:path'
import { buffer } from 'node:stream/consumers'
import type { Skepd } from '../cluster/skepd.js'

/**
 * A proxy between the Docker CLI and skepd that replaces any undocumented response with an error. It buffers whole
 * responses, so it cannot handle endless streams.
 */
export class DocumentedProxy {
  readonly socketPath: string
  /** For DOCKER_HOST. */
  readonly host: string
  readonly #skepd: Skepd
  readonly #server: Server

  private constructor(skepd: Skepd) {
    this.socketPath = join(skepd.dir, 'documented.sock')
    this.host = `unix://${this.socketPath}`
    this.#skepd = skepd
    this.#server = createServer((request, response) => void this.#handle(request, response))
  }

  static async start(skepd: Skepd): Promise<DocumentedProxy> {
    const proxy = new DocumentedProxy(skepd)
    await new Promise<void>((resolve, reject) => {
      proxy.#server.once('error', reject)
      proxy.#server.listen(proxy.socketPath, resolve)
    })
    return proxy
  }

  async stop(): Promise<void> {
    this.#server.closeAllConnections()
    await new Promise((resolve) => this.#server.close(resolve))
  }

  async #handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { method = '', url = '' } = request
    // Drop `Transfer-Encoding`, because the body is forwarded in one piece.
    const { 'transfer-encoding': _encoding, ...headers } = request.headers
    try {
      const {
        status,
        headers: responseHeaders,
        body,
      } = await this.#skepd.request(method, url, {
        headers,
        body: await buffer(request),
      })
      response.writeHead(status, responseHeaders).end(body)
    } catch (error) {
      response.writeHead(500, { 'Content-Type': 'application/json' })
      response.end(JSON.stringify({ message: (error as Error).message }))
    }
  }
}
