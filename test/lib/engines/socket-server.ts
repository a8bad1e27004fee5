import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/** An HTTP server on a unix socket in a temporary directory. It can listen again after `close`. */
export class SocketServer {
  readonly server = createServer()
  readonly #dir = mkdtempSync(join(tmpdir(), 'skep-engine-'))
  readonly socketPath = join(this.#dir, 'engine.sock')

  async listen(): Promise<void> {
    await once(this.server.listen(this.socketPath), 'listening')
  }

  /** Also ends the open connections. */
  async close(): Promise<void> {
    this.server.closeAllConnections()
    await new Promise((resolve) => this.server.close(resolve))
  }

  /** Closes the server, and removes its directory. */
  async stop(): Promise<void> {
    await this.close()
    rmSync(this.#dir, { recursive: true, force: true })
  }
}
