import { once } from 'node:events'
import { chmod, mkdir, rm } from 'node:fs/promises'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { dirname } from 'node:path'
import { isListening } from '../../../env/detached.js'
import { limitRequests } from '../../../env/http-limits.js'
import { ownValue } from '../../../env/own.js'
import { readAtMost } from '../../../env/read-at-most.js'
import { badRequest, errorText, SwarmError, wrongState } from '../../../model/errors.js'
import { hostKernel } from '../apply/host-kernel.js'
import type { Kernel } from '../apply/kernel.js'
import { NetworkDriver, type DriverOptions } from './driver.js'
import { NetworkRecords } from './network-records.js'

/** The driver's name. Docker finds a driver by looking for a socket of that name in its plugin directory. */
export const driverName = 'skep'
export const pluginSocketPath = `/run/docker/plugins/${driverName}.sock`
/** Maximum request size. It is enough for a container that publishes every TCP and UDP port. */
const maxCallLength = 16 * 1024 * 1024

export interface PluginOptions extends Pick<DriverOptions, 'env' | 'dataPath'> {
  readonly socketPath?: string
  /** Path of the file in which the driver remembers which of the engine's networks use it. */
  readonly recordsPath: string
  readonly kernel?: Kernel
}

/** Serves the network driver to Docker. The socket must exist before the engine starts. */
export class NetworkPlugin {
  readonly #server: Server
  readonly #pending = new Set<ServerResponse>()

  private constructor(server: Server) {
    this.#server = server
    server.on('request', (_, response) => {
      this.#pending.add(response)
      response.once('close', () => this.#pending.delete(response))
    })
  }

  /** @throws {SwarmError} FailedPrecondition when another process serves the socket. */
  static async start(options: PluginOptions): Promise<NetworkPlugin> {
    const { env, dataPath, recordsPath, socketPath = pluginSocketPath, kernel = hostKernel } = options
    const records = await NetworkRecords.open(env, recordsPath)
    const driver = new NetworkDriver({ env, dataPath, records, kernel })
    const server = createServer((request, response) => {
      void respond(driver, request).then(
        (body) => send(response, body),
        (error: unknown) => {
          env.log.warn({ call: request.url, error: errorText(error) }, 'network driver: request failed')
          send(response, { Err: errorText(error) })
        },
      )
    })
    // Never closes idle connections: Docker reuses them, and waits a second before it retries on a closed one.
    server.keepAliveTimeout = 0
    limitRequests(server)
    // At boot, skepd creates `/run/docker` before dockerd does, and dockerd keeps the mode that it finds.
    await mkdir(dirname(socketPath), { recursive: true, mode: 0o700 })
    if (await isListening(socketPath)) {
      throw wrongState(
        `another process serves ${socketPath}: stop it, or start skepd with --engine simulated`,
      )
    }
    await rm(socketPath, { force: true })
    server.listen(socketPath)
    await once(server, 'listening')
    await chmod(socketPath, 0o600)
    return new NetworkPlugin(server)
  }

  /** Finishes the requests in progress. Then closes all connections, because Docker never does. */
  async stop(): Promise<void> {
    const closed = once(this.#server, 'close')
    this.#server.close()
    for (const response of this.#pending) await once(response, 'close')
    this.#server.closeAllConnections()
    await closed
  }
}

async function respond(driver: NetworkDriver, request: IncomingMessage): Promise<object> {
  const name = request.url?.slice(1) ?? ''
  const call = ownValue(driver.calls, name)
  const body = await readCall(request)
  if (call === undefined) throw new SwarmError('Unimplemented', `the driver ${driverName} has no ${name}`)
  return call(body === '' ? {} : (JSON.parse(body) as unknown))
}

/** @throws {SwarmError} InvalidArgument if the request body is too long. */
async function readCall(request: IncomingMessage): Promise<string> {
  const body = await readAtMost(request, maxCallLength)
  if (body === undefined)
    throw badRequest(`a call of the driver ${driverName} exceeds ${maxCallLength} bytes`)
  return body.toString()
}

function send(response: ServerResponse, body: object): void {
  response.setHeader('Content-Type', 'application/vnd.docker.plugins.v1.1+json')
  response.end(JSON.stringify(body))
}
