import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Duplex } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import type { EngineRequest, EngineResponse, EngineStream } from '../../../client/transport.js'
import { anySignal } from '../../../env/any-signal.js'
import type { Env } from '../../../env/env.js'
import { readAtMost } from '../../../env/read-at-most.js'
import { SwarmError } from '../../../model/errors.js'
import { parseJsonInput } from '../../../model/text/json.js'
import { DaemonError, toDaemonError } from '../../../client/client.js'
import { readWhole } from '../../../client/connection.js'
import { refusedUpgrade } from '../../../client/upgrade-request.js'
import type { HostEngine, LatestResponse } from '../interface.js'
import { failure, type SimResponse } from './api/response.js'
import { handleRequest } from './api/router.js'
import { simApiVersion, simMinApiVersion } from './api/system.js'
import type { SimJournal } from './journal.js'
import { simEngineVersion, type SimWorld } from './world.js'

/** Size limit for request bodies. Every request that the simulated engine supports fits within it. */
const maxBodyBytes = 4 << 20

/** Implements Docker's Engine API on top of `SimWorld`, a simulation that runs no real containers. */
export class SimulatedEngine implements HostEngine {
  readonly kind = 'simulated'
  readonly description = 'simulated engine (containers are not real)'
  readonly apiVersion = simApiVersion
  readonly minApiVersion = simMinApiVersion
  /**
   * Tells the Docker CLI to use the classic builder instead of BuildKit. The simulated engine cannot build images, and
   * a classic build is a plain HTTP request that it can reject with a clear error.
   */
  readonly builderVersion = '1'
  readonly world: SimWorld
  readonly #env: Env
  readonly #journal: SimJournal | undefined
  readonly #closed = new AbortController()

  /** @param journal persists the simulation's state. It is closed with the engine. */
  constructor(env: Env, world: SimWorld, journal?: SimJournal) {
    this.#env = env
    this.world = world
    this.#journal = journal
  }

  async call(request: EngineRequest, signal?: AbortSignal): Promise<EngineResponse> {
    return readWhole(await this.stream(request, signal), signal)
  }

  async ask(path: string): Promise<LatestResponse> {
    return { ...(await this.call({ method: 'GET', path })), isOld: false }
  }

  async stream({ method, path, body }: EngineRequest, signal = this.#closed.signal): Promise<EngineStream> {
    const until = anySignal([signal, this.#closed.signal])
    const result = await handleRequest(this.world, { method, path, body, signal: until.signal })
    return { status: result.status, headers: buildHeaders(result), body: streamChunks(result, until.release) }
  }

  passThrough(request: IncomingMessage, response: ServerResponse, path: string, _apiVersion: string): void {
    this.#serve(request, response, path).catch((error: unknown) => {
      this.#env.log.warn({ path, err: error }, 'an answer of the simulated engine ended early')
      response.destroy()
    })
  }

  async #serve(request: IncomingMessage, response: ServerResponse, path: string): Promise<void> {
    const gone = new AbortController()
    response.once('close', () => gone.abort(new Error('the client has gone')))
    const { signal } = anySignal([gone.signal, this.#closed.signal])
    const { method = 'GET' } = request
    const result = await readJson(request).then(
      (body) => handleRequest(this.world, { method, path, body, signal }),
      failure,
    )
    response.writeHead(result.status, buildHeaders(result))
    if (method === 'HEAD' || result.stream === undefined) {
      response.end(result.body)
      return
    }
    response.flushHeaders()
    await pipeline(result.stream, response).catch((error: unknown) => {
      if (!gone.signal.aborted) throw error
    })
  }

  /** The simulated engine does not support HTTP upgrades. This sends the error that the route returns. */
  upgrade({ method = 'POST' }: IncomingMessage, socket: Duplex, _head: Buffer, path: string): void {
    void handleRequest(this.world, { method, path, body: undefined, signal: this.#closed.signal }).then(
      ({ status, body = Buffer.alloc(0) }) => {
        const error =
          status < 400
            ? new DaemonError(501, 'the simulated engine has no streams to take over')
            : toDaemonError({ status, headers: {}, body })
        return socket.end(refusedUpgrade(`${error.status} Not Implemented`, error.message))
      },
    )
  }

  async close(): Promise<void> {
    this.#closed.abort(new SwarmError('Unavailable', 'the simulated engine is closed'))
    await this.#journal?.close()
  }
}

function buildHeaders({ contentType, body }: SimResponse): Record<string, string> {
  return {
    'Api-Version': simApiVersion,
    'Docker-Experimental': 'false',
    Ostype: 'linux',
    Server: `Docker/${simEngineVersion} (linux)`,
    ...(contentType !== undefined && { 'Content-Type': contentType }),
    ...(body !== undefined && { 'Content-Length': String(body.length) }),
  }
}

async function readJson(request: IncomingMessage): Promise<unknown> {
  const body = await readAtMost(request, maxBodyBytes)
  if (body === undefined)
    throw new SwarmError('Unimplemented', 'the simulated engine takes no bodies of this size')
  const isJson = (request.headers['content-type'] ?? '').startsWith('application/json')
  return body.length > 0 && isJson ? parseJsonInput(body.toString()) : undefined
}

async function* streamChunks({ body, stream }: SimResponse, onEnd: () => void): AsyncGenerator<Buffer> {
  try {
    if (body !== undefined) yield body
    yield* stream ?? []
  } finally {
    onEnd()
  }
}
